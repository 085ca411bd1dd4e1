package decide

import (
	"regexp"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
)

// rebootCommand matches a command in single quotes.
var rebootCommand = regexp.MustCompile(`\x27ichor node reboot ([a-z0-9-]+)[^\x27]*\x27`)

// orderRemedies marks each reboot command in a message that the agent would refuse while another
// etcd member is down, so that the operator repairs that member first.
func orderRemedies(d *steps.Decision, message string) string {
	return rebootCommand.ReplaceAllStringFunc(message, func(command string) string {
		m := d.In.Cluster.Machine(rebootCommand.FindStringSubmatch(command)[1])
		if m == nil || !core.IsControlPlane(m) {
			return command
		}
		other := d.Etcd.Unavailable(m.Metadata.Name)
		if refuse, _ := d.CheckSignedReboot(m, false); other == "" || refuse == "" {
			return command
		}
		return command + " (once etcd on " + other + " is healthy)"
	})
}
