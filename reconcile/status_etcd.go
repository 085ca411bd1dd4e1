package reconcile

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

const finishReplacement = "remove the old control plane with 'ichor run-op node remove NAME', or raise spec.controlPlane.count"

// transition describes a control plane replacement that is in progress, or returns "".
func (d *decision) transition() string {
	if !d.etcd.known {
		return "" // Lost quorum matters more.
	}
	for _, name := range controlPlaneNames(d.in) {
		if op := removing(d.next, name); op != nil {
			return fmt.Sprintf("the control plane %s is being removed (%s)", name, op.Name)
		}
	}
	count := d.in.Cluster.Object.Spec.ControlPlane.Count
	if len(d.wanted) <= count {
		return ""
	}
	message := fmt.Sprintf("%d control planes are approved and count is %d", len(d.wanted), count)
	if hint := deadMemberHint(d.in, d.etcd); hint != "" {
		return message + hint
	}
	if n := slices.IndexFunc(d.wanted, func(name string) bool { return !d.etcd.isVoter(name) }); n >= 0 {
		return fmt.Sprintf("%s; once %s has joined etcd, %s", message, d.wanted[n], finishReplacement)
	}
	return message + "; " + finishReplacement
}

// notJoined is the status of a control plane that is not a healthy etcd voter.
func (d *decision) notJoined(name string, seen Seen) verdict {
	service := cmp.Or(seen.Etcd.Service, "not listed")
	if !d.etcd.isVoter(name) {
		return verdict{"Joining", fmt.Sprintf("%s has not joined etcd yet (its etcd service is %s)%s", name, service, deadMemberHint(d.in, d.etcd))}
	}
	return verdict{"EtcdUnhealthy", fmt.Sprintf("%s is an etcd voter but is not healthy (%s); if this persists, run 'talosctl -n %s logs etcd'",
		name, cmp.Or(strings.Join(seen.Etcd.Errors, ", "), "its etcd service is "+service), d.in.Cluster.Machine(name).Spec.Host())}
}

// deadMemberHint returns advice to append to a message if an etcd voter is unreachable.
func deadMemberHint(in *Input, etcd etcdView) string {
	for _, member := range etcd.members {
		name := etcd.machine[member.ID]
		if _, responds := in.see(name); name != "" && !responds && !member.Learner {
			return fmt.Sprintf("; etcd accepts no new member while %s is down: bring it back, or run 'ichor run-op node remove %s --gone'", name, name)
		}
	}
	return ""
}
