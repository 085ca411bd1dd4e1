package ops

import (
	"fmt"
	"slices"

	"ichor.maesh.dev/internal/restorecheck"
	"ichor.maesh.dev/recovery"
)

// useSignedTarget replaces the chosen target with the operation's, or returns why it cannot.
func (s Situation) useSignedTarget(w *way) (why string) {
	target := s.Spec.EtcdRestore.Target
	switch {
	case target == "" || target == w.Target:
		return ""
	case !slices.ContainsFunc(w.Machines, func(m recovery.Machine) bool { return m.Name == target }):
		why = "it is not one of the control planes being restored"
	case !w.releases.CanRecover(target):
		why = "it has a newer etcd than the others, which could not join it"
	case target == w.own:
		why = "the agent runs on it, and would be wiped before etcd has recovered"
	case w.Holder != "" && w.Target == w.own:
		why = fmt.Sprintf("the agent runs on %s, which would have to reboot", w.own)
	default:
		if w.Target = target; w.Holder != "" {
			s.chooseHolder(w)
		}
		return ""
	}
	return fmt.Sprintf("%s cannot be the target, because %s; sign the restore without --target", target, why)
}

// SettleTarget applies [AvoidTarget]. It fails instead of replacing a target that was signed.
func SettleTarget(m *recovery.Marker, signed, last string, releases restorecheck.Nodes) error {
	AvoidTarget(m, last, releases)
	if signed != "" && m.Target != signed {
		return fmt.Errorf("%s cannot be the target, because it recovered the last restore and would admit that etcd's stale members; "+
			"sign the restore with --target %s", signed, m.Target)
	}
	return nil
}
