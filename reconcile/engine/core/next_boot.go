package core

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/nodeaddress"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/health"
)

const addressPrefix = "address/"

// addressProblems returns the services that do not run, and have no address under the active config.
// One that still runs is no failure, because a reboot would stop it instead of repairing it.
func addressProblems(seen Seen) (problems health.Problems) {
	for _, m := range nodeaddress.Mismatches(seen.Active, seen.Observation) {
		if m.Runs(seen.Observation) {
			continue
		}
		revision := fmt.Sprintf("%.4x", sha256.Sum256([]byte(m.Message)))
		problems = append(problems, health.Problem{Component: addressPrefix + m.Service, Revision: revision, Message: m.Message})
	}
	return problems
}

// StrandedByBoot describes a service that runs now, and would have no address after the machine's next boot, or returns "".
func StrandedByBoot(seen Seen) string {
	if seen.Persistent != nil {
		return nodeaddress.Stranded(seen.Persistent, seen.Observation)
	}
	return nodeaddress.Stranded(seen.Active, seen.Observation)
}

// ExplainStranded adds both possible causes to the result of StrandedByBoot. No observation tells them apart.
func ExplainStranded(machine, stranded string) diag.Message {
	if stranded == "" {
		return diag.None
	}
	return diag.New(stranded+"; either that setting is wrong, or the machine has lost an address").With(
		remedy.Edit("correct the setting").When("if it is wrong"),
		remedy.Run("ichor node reboot %s --skip-gates", machine).When("if a boot restores the address"),
	)
}

// ConditionPortClosed marks a machine whose firewall closes a port that another machine needs.
const ConditionPortClosed = "PortClosed"

// OpenPort is the remedy that follows FirewallView.Closed in a message.
var OpenPort = remedy.Edit("add that to the firewall")

// ClosingEtcd returns the control planes whose active firewall closes a port of etcd to another one.
func ClosingEtcd(in *Input) []string {
	return xslices.Filter(ControlPlaneNames(in), func(name string) bool { return in.Seen[name].Config.Firewall.ClosesEtcd })
}

// EtcdLacks describes a need of a member's etcd that is known to be unmet, or returns "".
func EtcdLacks(seen Seen) string {
	if seen.Config.Firewall.ClosesEtcd {
		return "a firewall closes etcd's ports to the other members"
	}
	for _, problem := range addressProblems(seen) {
		if problem.Component == addressPrefix+health.Etcd {
			return problem.Message
		}
	}
	service, _ := talos.ServiceNamed(seen.Services, health.Etcd)
	if service.State == "Waiting" && strings.Contains(service.Message, "time sync") {
		return "etcd waits for the time, which needs a time server, DNS and a route"
	}
	return ""
}
