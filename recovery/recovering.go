package recovery

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/talos"
)

// factService is the fact of an intent that holds how the etcd service stood just before the call.
const factService = "service"

// service describes how the etcd service stands, so that two looks can tell whether anything happened in between.
func service(services []talos.Service) string {
	etcd, is := talos.ServiceNamed(services, "etcd")
	if !is {
		return "not there"
	}
	return etcd.State + " since " + etcd.Changed.UTC().Format(time.RFC3339Nano)
}

// effective gives the newest recovery on the target that it did not refuse, or nil.
func (d *decision) effective() *Intent {
	for n := range slices.Backward(d.m.Intents) {
		if i := &d.m.Intents[n]; i.Action == ActRecover && i.Machine == d.m.Target && i.Outcome != OutcomeRefused {
			return i
		}
	}
	return nil
}

// recovering has the target recover. Until its recovery was begun every machine must be empty; from then on only the target counts.
func (d *decision) recovering() nextStep {
	name := d.m.Target
	seen, begun := d.Seen[name], d.effective()
	if seen.Mode != talos.ModeConfigured {
		if begun == nil {
			return nextStep{Phase: PhaseConfiguring}
		}
		if seen.Mode == talos.ModeMaintenance {
			return d.configure(name)
		}
		return wait("%s is unreachable: %s", name, cmp.Or(seen.Problem, "no response"))
	}
	switch {
	case seen.Stage != "booting" && seen.Stage != "running":
		return wait("%s is %s", name, cmp.Or(seen.Stage, "in an unknown stage"))
	case begun != nil && seen.Etcd.Data == fact.Yes: // in this boot or, where it rebooted since, in the one before
		return d.restored(begun)
	case begun != nil && begun.BootID == seen.BootID && seen.Etcd.Data == fact.No:
		return d.restoring(begun)
	case begun != nil && (seen.Etcd.Data == fact.Unknown || seen.BootID == ""):
		return wait("cannot tell yet whether %s has etcd data: %s", name, cmp.Or(seen.Problem, "it is booting"))
	}
	// Nothing is under way in this boot.
	if step := d.all(d.empty); !step.none() {
		return step
	}
	return d.send("")
}

// quiet wants the etcd on the agent's own machine, which keeps its old data to the end, not to answer: beside it nothing may recover. All its
// other members are wiped, so that it has no quorum any more. A service that has ended, or never came to run, may say nothing of its health.
func (d *decision) quiet() nextStep {
	name := d.m.Own
	seen := d.Seen[name]
	switch {
	case !d.spared(name) || d.m.machine(name) == nil || seen.Etcd.Data == fact.No:
		return nextStep{}
	case seen.Mode != talos.ModeConfigured:
		return wait("%s, which keeps the old etcd data until the end, is unreachable: %s", name, cmp.Or(seen.Problem, "no response"))
	case seen.Etcd.Members != nil || seen.Etcd.ServiceHealthy == fact.Yes:
		return wait("the old etcd on %s still responds; recovery waits until it stops", name)
	case seen.Etcd.ServiceHealthy == fact.Unknown && !slices.Contains([]string{"Failed", "Finished"}, seen.Etcd.Service):
		return wait("cannot tell whether the old etcd on %s still responds (%s); recovery waits until it stops", name,
			cmp.Or(seen.Problem, "its service is "+cmp.Or(seen.Etcd.Service, "missing")))
	}
	return nextStep{}
}

// send uploads the snapshot and begins the recovery. A recovery only follows an upload that this very process saw end well, in the same
// boot: nothing can read an upload back.
func (d *decision) send(after string) nextStep {
	if step := d.quiet(); !step.none() {
		return step
	}
	if step := d.all(d.downgradeControlPlane); !step.none() {
		return step
	}
	name := d.m.Target
	seen := d.Seen[name]
	if seen.Etcd.Service == "Finished" && talos.ManagesEtcdMembership(seen.TalosVersion) {
		return d.reboot(name) // It has left etcd, so Talos refuses a recovery in this boot.
	}
	up, tried := d.m.last(ActUpload, name), d.m.last(ActRecover, name)
	if tried != nil && tried.Attempt >= maxRecoveries && tried.Outcome != OutcomeRefused && !d.died(tried) && !d.earlier(tried) {
		return stop("%s did not recover etcd after %d attempts%s", name, tried.Attempt, cmp.Or(after, "; check its console"))
	}
	if tried != nil && tried.Outcome == OutcomeRefused && !d.mayRetry(tried) {
		return wait("%s cannot recover etcd yet: %s", name, tried.Message)
	}
	facts := map[string]string{"data": "absent"}
	if d.uploaded(up) {
		return d.act(ActRecover, name, facts, name+" has the snapshot and is recovering etcd from it")
	}
	if up != nil && up.Outcome != OutcomeOK && up.BootID == seen.BootID && d.since(up) < d.Timing.Retry {
		return wait("cannot upload the snapshot to %s: %s", name, cmp.Or(up.Message, "the upload was interrupted"))
	}
	return d.act(ActUpload, name, facts, "uploading the snapshot to "+name)
}

// mayRetry reports whether a refused recovery is due again. A booting machine refuses until its CRI is up and its
// time is in sync. Its etcd service waits for both, so a change of that service ends the delay.
func (d *decision) mayRetry(refused *Intent) bool {
	return d.since(refused) >= d.Timing.Retry || service(d.Seen[refused.Machine].Services) != refused.Facts[factService]
}

// uploaded says whether the target holds the snapshot, whole, for this process to use.
func (d *decision) uploaded(up *Intent) bool {
	if up == nil || up.Outcome != OutcomeOK || up.Driver != d.m.Driver.ID || up.Epoch != d.m.Driver.Epoch ||
		up.BootID != d.Seen[d.m.Target].BootID {
		return false
	}
	used := d.effective()
	return used == nil || used.At.Before(up.At)
}

// restoring is a recovery that was begun in this boot and shows no data yet.
func (d *decision) restoring(begun *Intent) nextStep {
	name := d.m.Target
	seen := d.Seen[name]
	etcd := seen.Etcd
	// A second call would cancel the pull or the restore of an accepted one.
	unchanged := (etcd.Service != "" || seen.Problem == "") && service(seen.Services) == begun.Facts[factService]
	untouched := unchanged && begun.Outcome != OutcomeOK
	// Talos 1.15 shows the failure of one attempt until the next has ended.
	stale := unchanged && etcd.Stopped()
	switch {
	case (untouched || stale) && d.certainly(begun) < d.Timing.Trace:
		return wait("%s was asked to recover etcd; waiting for its etcd service to react", name)
	case untouched: // it never arrived
		return d.send("")
	case etcd.Stopped():
		if d.since(begun) < d.Timing.Retry {
			return wait("the recovery on %s failed (%s) and will be retried", name, etcd.ServiceMessage)
		}
		return d.send("; its etcd service reports: " + etcd.ServiceMessage)
	}
	return wait("%s is recovering etcd: the service is %s (%s)", name, cmp.Or(etcd.Service, "not started yet"), etcd.ServiceMessage)
}

// restored is a target that holds data since its recovery was begun.
func (d *decision) restored(begun *Intent) nextStep {
	name := d.m.Target
	etcd := d.Seen[name].Etcd
	for _, member := range etcd.Members {
		if member.ID != etcd.MemberID {
			continue
		}
		if !member.Restored() {
			return stop("%s is member %s of an etcd that was not recovered from the snapshot (it has %s): another control plane still runs the old etcd",
				name, hexID(member.ID), plural.Of(len(etcd.Members), "member", "members")).
				With(remedy.Do("find it, and power it off or wipe it"))
		}
		if etcd.ServiceHealthy == fact.Yes {
			return nextStep{Phase: PhaseJoining, Member: member.ID}
		}
	}
	// An etcd that runs in the boot of its recovery has complete data, and may only be slow. After a
	// reboot, the data may be partial.
	interrupted := etcd.Service == "Running" && d.Seen[name].BootID != "" && d.Seen[name].BootID != begun.BootID
	switch {
	case etcd.Service == "Failed":
		return d.broken(etcd.ServiceMessage)
	case d.Silent > d.Timing.Broken && (etcd.Stopped() || etcd.CrashLooping() || interrupted):
		return d.broken(fmt.Sprintf("it has data but etcd is not responding: the service is %s (%s)", cmp.Or(etcd.Service, "missing"), etcd.ServiceMessage))
	case d.Silent > d.Timing.Broken && etcd.Service == "Running":
		return wait("%s has recovered the data, but its etcd does not respond (%s)", name, etcd.ServiceMessage).With(hungRemedy(name))
	}
	return wait("%s has recovered the data; waiting for etcd to respond (%s: %s)", name, cmp.Or(etcd.Service, "no service"), etcd.ServiceMessage)
}

// hungRemedy is for an etcd that runs without responding. The restore holds the lock, so no operation can reboot it.
func hungRemedy(name string) remedy.Remedy {
	return remedy.Run("ichor node logs %s etcd", name).As("read its log").Then(remedy.Do("if that shows no progress, power-cycle %s", name))
}

// broken wipes a target whose recovery came to nothing: what it holds is a part of the snapshot, and keeps every other try out.
func (d *decision) broken(why string) nextStep {
	name, resets := d.m.Target, 0
	seen := d.Seen[name]
	for _, i := range d.m.Intents {
		if i.Action == ActReset && i.Machine == name && i.Facts["reason"] == "broken" && i.BootID != seen.BootID && !d.earlier(&i) {
			resets++
		}
	}
	if resets >= maxBroken {
		return stop("the recovery on %s failed %d times: %s", name, resets+1, strings.TrimSpace(why))
	}
	return d.reset(name, "broken", fmt.Sprintf("the recovery on %s failed (%s); wiping its partial data", name, why), maxResets)
}
