package ops

import (
	"fmt"
	"slices"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/recovery/restorecheck"
)

// useSignedTarget replaces the chosen target with the operation's, or returns why it cannot.
func (s Situation) useSignedTarget(w *way) (why diag.Message) {
	target := s.Spec.EtcdRestore.Target
	switch {
	case target == "" || target == w.Target:
		return diag.None
	case !slices.ContainsFunc(w.Machines, func(m recovery.Machine) bool { return m.Name == target }):
		why = diag.New("it is not one of the control planes being restored")
	case !w.releases.CanRecover(target):
		why = diag.New("it has a newer etcd than the others, which could not join it")
	case target == w.own:
		why = diag.New("the agent runs on it, and would be wiped before etcd has recovered")
	case w.Holder != "" && w.Target == w.own:
		why = diag.Newf("the agent runs on %s, which would have to reboot", w.own)
	default:
		if w.Target = target; w.Holder != "" {
			s.chooseHolder(w)
		}
		return diag.None
	}
	return diag.Newf("%s cannot be the target, because %s", target, why).
		With(remedy.Cancel.Then(remedy.Do("sign the restore without --target")))
}

// SettleTarget applies [AvoidTarget]. It fails instead of replacing a target that was signed.
func SettleTarget(m *recovery.Marker, signed, last string, releases restorecheck.Nodes) error {
	AvoidTarget(m, last, releases)
	if signed != "" && m.Target != signed {
		return diag.Wrap(fmt.Errorf("%s cannot be the target, because it recovered the last restore and would admit that etcd's stale members", signed),
			remedy.Cancel.Then(remedy.Do("sign the restore with --target %s", m.Target)))
	}
	return nil
}
