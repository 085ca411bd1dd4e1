package safety

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/statefile"
)

// intent is what the audit keeps of one.
type intent struct {
	nonce, action, carrier, boot, lock, writer string
	at                                         time.Time
	used                                       bool
	// restores says that the cluster lock is a restore's.
	restores bool
	// stopsCluster is set if the lock is a cluster shutdown's.
	stopsCluster bool
	// maintenance is set for a call to a machine in maintenance mode.
	maintenance bool
}

func (i *intent) String() string {
	return fmt.Sprintf("%s on %s (%.8s)", i.action, i.carrier, i.nonce)
}

// methods are the calls that an intent's action may become.
func methods() map[string][]string {
	return map[string][]string{
		"first-config": {"ApplyConfiguration"}, "config-try": {"ApplyConfiguration"}, "config-confirm": {"ApplyConfiguration"}, "config-stage": {"ApplyConfiguration"},
		"bootstrap": {"Bootstrap"}, "remove-member": {"EtcdRemoveMemberByID"}, "reset-ephemeral": {"Reset"}, "reset": {"Reset"}, "reset-machine": {"Reset"}, "reboot": {"Reboot"},
		"shutdown": {"Shutdown"}, "leave": {"EtcdLeaveCluster"}, "forfeit": {"EtcdForfeitLeadership"}, "forfeit-leadership": {"EtcdForfeitLeadership"},
		"defragment": {"EtcdDefragment"}, "disarm-alarms": {"EtcdAlarmDisarm"}, "restart-service": {"ServiceRestart"}, "restart-kubelet": {"ServiceRestart"}, "upload": {"EtcdRecover"},
		"recover": {"Bootstrap"}, "install": {"Install"}, "upgrade": {"Upgrade"}, "legacy-upgrade": {"Upgrade"}, "set-image": {"ApplyConfiguration"},
		"try-cas": {"ApplyConfiguration"}, "set-cas": {"ApplyConfiguration"}, "try-endpoint": {"ApplyConfiguration"}, "wipe-disks": {"BlockDeviceWipe"},
	}
}

// locked are the calls that need the cluster lock.
func locked() []string {
	return []string{"Bootstrap", "EtcdRemoveMemberByID", "EtcdLeaveCluster", "Reset", "Reboot", "Shutdown", "Install", "Upgrade", "BlockDeviceWipe"}
}

// writers judges whether intents come from the cluster's writer: each takes over with the next epoch.
func writers(events []statefile.Event) (broken []string) {
	epoch := uint64(0)
	for _, e := range events {
		if e.Writer.Epoch < epoch && e.Action == "Intent" {
			broken = append(broken, fmt.Sprintf("%s wrote an intent (%.8s) in epoch %d, after epoch %d had begun", e.Writer.ID, e.Details["nonce"], e.Writer.Epoch, epoch))
		}
		epoch = max(epoch, e.Writer.Epoch)
	}
	return broken
}

// intentsOf reads the audit's, in order.
func intentsOf(events []statefile.Event) []*intent {
	var intents []*intent
	kinds := map[string]string{} // by lock
	for _, e := range events {
		switch {
		case e.Action == "OperationAccepted":
			kinds[fmt.Sprintf("operation:%.12s", e.Operation)] = e.Details["kind"]
		case e.Action == "Intent":
			intents = append(intents, &intent{
				nonce: e.Details["nonce"], action: e.Details["action"], carrier: e.Details["carrier"], boot: e.Details["boot"], lock: e.Details["lock"],
				writer: e.Writer.ID, at: e.At, restores: kinds[e.Details["lock"]] == "etcd-restore", stopsCluster: kinds[e.Details["lock"]] == "shutdown",
				maintenance: strings.Contains(e.Details["call"], " mode=maintenance"),
			})
		}
	}
	return intents
}

// meant judges whether each call was meant, once.
func meant(calls []taken, intents []*intent) (broken []string) {
	seen := map[string]bool{}
	for _, i := range intents {
		if i.nonce == "" || seen[i.nonce] {
			broken = append(broken, fmt.Sprintf("the intent of %s has no nonce of its own", i))
		}
		seen[i.nonce] = true
	}
	for n, c := range calls {
		i := explains(intents, c)
		calls[n].intent = i
		switch {
		case i == nil:
			broken = append(broken, fmt.Sprintf("%s was taken, and no intent that is left explains it", c))
			continue
		case i.lock == "" && slices.Contains(locked(), c.method):
			broken = append(broken, fmt.Sprintf("%s was taken without the cluster lock (intent %.8s)", c, i.nonce))
		case i.writer == "":
			broken = append(broken, fmt.Sprintf("%s was taken for an intent that nobody wrote (%.8s)", c, i.nonce))
		}
		i.used = true
	}
	return broken
}

// explains finds the intent of a call: the last one written before it that fits and has no call yet. In maintenance mode a certificate's
// fingerprint stands for the boot, which a journal doesn't know.
func explains(intents []*intent, c taken) *intent {
	known := methods()
	for _, i := range slices.Backward(intents) {
		if i.used || i.carrier != c.machine || !slices.Contains(known[i.action], c.method) || i.at.After(c.Time) {
			continue
		}
		if i.boot == c.BootID || i.action == "first-config" || i.maintenance {
			return i
		}
	}
	return nil
}
