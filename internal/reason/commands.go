package reason

import (
	"regexp"
	"strings"
)

// clusterCommand matches a quoted command that acts on something in one cluster.
var clusterCommand = regexp.MustCompile(`'ichor (?:run-op|node|machine|etcd|operation (?:pause|resume|cancel)|backup now)(?: [^']*)?'`)

// Complete makes the commands in a message work in any fleet: it adds --cluster, because clusters
// may have machines of the same name, and replaces MACHINE unless machine is "".
func Complete(message, cluster, machine string) string {
	if cluster == "" || !strings.Contains(message, "'ichor ") {
		return message
	}
	return clusterCommand.ReplaceAllStringFunc(message, func(command string) string {
		if machine != "" {
			command = strings.Replace(command, " MACHINE", " "+machine, 1)
		}
		if strings.Contains(command, " --cluster ") {
			return command
		}
		return strings.TrimSuffix(command, "'") + " --cluster " + cluster + "'"
	})
}
