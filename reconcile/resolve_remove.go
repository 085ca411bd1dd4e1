package reconcile

import (
	"cmp"
	"fmt"
	"time"

	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// resolveLeave waits until the member is gone from a linearizable list. It may be asked for again: an ID is never used twice.
func resolveLeave(s situation, intent statefile.Intent) ended {
	id, _ := memberKey(intent.Member)
	switch {
	case s.etcd.known && !s.etcd.has(id):
		s.op.Left = true
		return ended{result: resolveDone, say: fmt.Sprintf("member %s is no longer in etcd", intent.Member)}
	case s.etcd.known && noEffect(s.in, s.next, intent, s.in.Timing.WriterQuiet):
		s.op.Answer = intent.Message
		return ended{result: resolveGiven, say: fmt.Sprintf("member %s is still in etcd: %s", intent.Member, cmp.Or(intent.Message, "no answer"))}
	}
	if !s.etcd.known {
		return waiting(fmt.Sprintf("%s is taken out of etcd (member %s); etcd has not given a member list since%s", intent.Machine, intent.Member, lostEtcd(s.in, intent)))
	}
	return waiting(fmt.Sprintf("%s is taken out of etcd (member %s)", intent.Machine, intent.Member))
}

// resolveWipe waits until the machine is in maintenance mode, or is off.
func resolveWipe(s situation, intent statefile.Intent) ended {
	name := intent.Machine
	seen, ok := s.in.see(name)
	age := s.in.age(intent)
	switch {
	case ok && seen.Mode == talos.ModeMaintenance:
		return ended{result: resolveDone, say: "it is in maintenance mode, and wiped"}
	case ok && seen.BootID != "" && seen.BootID != intent.BootID:
		return ended{result: resolveGiven, say: "it runs another boot and is still configured", failure: stillConfigured(name)}
	case ok:
		s.op.SilentSince, s.op.Heartbeat = time.Time{}, time.Time{}
		if !goingDown(seen.Stage) && noEffect(s.in, s.next, intent, s.in.Timing.Return/2) {
			return ended{result: resolveNone, say: "it still shows the same boot"}
		}
		return waiting(fmt.Sprintf("%s was asked to wipe itself at %s: %s", name, intent.At.Format("15:04:05Z"), stillThere(s.in, intent)))
	}
	off, say := goneSilent(s.in, s.op, name, s.in.Timing.Wiped)
	if off && intent.Facts["then"] == "powers off" {
		return ended{result: resolveDone, say: say}
	}
	if age >= s.in.Timing.Wiped+s.in.Timing.Return && s.in.watchedFor(s.in.Timing.Wiped) {
		return ended{result: resolveGiven, say: say, failure: fmt.Sprintf("%s was asked to wipe itself and has not come back: %s; look at its console, and resume this operation "+
			"once it is in maintenance mode or off", name, say)}
	}
	return waiting(fmt.Sprintf("%s wipes itself: %s", name, say))
}

// resolveDeleteNode waits until the Node is gone, or is another one.
func resolveDeleteNode(s situation, intent statefile.Intent) ended {
	if s.in.Kubernetes == nil {
		s.in.RequestKubernetes()
		return waiting("the Node of " + intent.Machine + " is deleted")
	}
	node, known := nodeOf(s.in, intent.Machine)
	switch {
	case s.in.Kubernetes.Problem != "" && s.in.age(intent) < s.in.Timing.ComeBack:
		return waiting(fmt.Sprintf("the Node of %s is deleted, and the Kubernetes API can't be asked: %s", intent.Machine, s.in.Kubernetes.Problem))
	case s.in.Kubernetes.Problem != "":
		return ended{result: resolveGiven, say: "the Kubernetes API can't be asked"}
	case !known || node.UID != intent.Facts["node"]:
		return ended{result: resolveDone, say: "the Node is gone"}
	case noEffect(s.in, s.next, intent, s.in.Timing.WriterQuiet):
		s.op.Answer = intent.Message
		return ended{result: resolveGiven, say: "the Node is still there: " + cmp.Or(intent.Message, "no answer")}
	}
	return waiting("the Node of " + intent.Machine + " is deleted")
}
