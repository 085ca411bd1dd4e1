package opplan

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/keyspace"
	"ichor.maesh.dev/internal/text/bytesize"
	"ichor.maesh.dev/internal/text/duration"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/recovery/restorecheck"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

// DescribeRestore is [DescribeOperation] with additional information about a restore.
func DescribeRestore(cluster core.Cluster, state *clusterstate.State, op *schema.TalosOperation, known RestoreKnown, objections ...string) OperationPlan {
	return describe(cluster, state, op, &known, objections...)
}

func describeRestore(d *description) {
	restore := *d.spec.EtcdRestore
	forecast := d.forecastRestore(restore)
	d.offerSurvivor(restore, forecast)
	d.restores(restore)
	d.restoreSteps(restore, forecast)
	d.restoreOutline(restore, forecast)
	d.restoreLoses(restore, forecast)
	d.losesSurvivor(restore, forecast)
	if forecast != nil && forecast.Refuse != diag.None {
		d.refuse(forecast.Refuse)
	}
	if forecast != nil {
		d.checkVersions(restore, forecast.Releases)
	}
	d.checkRotation(restore)
	if !restore.BumpsRevision() {
		d.warn("revisionBump: false moves etcd's revision backwards, so running controllers and pods that watch the API can silently keep stale data; " +
			"Ichor restarts kubelets, kube-proxy, Cilium and Flannel, and you must restart the rest")
	}
	for name := range restore.Without {
		if restore.ControlPlanes[name] != "" {
			d.block("%s is listed in both controlPlanes and without", name)
		}
	}
	if len(restore.Without) > 0 {
		d.warn("these machines are skipped as permanently down: %s; wipe them before you start them again", strings.Join(slices.Sorted(maps.Keys(restore.Without)), ", "))
	}
	d.detail(&d.plan.Warnings, "pods keep running, but cannot use the Kubernetes API until it is back")
	if d.known != nil {
		for _, inside := range d.known.Inside {
			d.warn("%s", inside)
		}
		in := d.restoreInput()
		d.plan.WayOut = ops.RecoverCommand(&in, &restore)
	}
}

func (d *description) checkVersions(restore schema.RestoreOperation, nodes restorecheck.Nodes) {
	if err := nodes.CheckDowngraded(d.known.versions(), restore.KubernetesVersion, restore.AcceptOlder); err != nil {
		d.block("%s", err)
	}
}

// checkRotation prefers the CAs in the state, because Git lags until a rotation is finished.
func (d *description) checkRotation(restore schema.RestoreOperation) {
	known := cmp.Or(d.known, &RestoreKnown{})
	current := known.Authorities
	if d.state != nil && d.state.Authorities != nil {
		current = d.state.Authorities
	}
	if err := restorecheck.CheckRotation(current, restore.Snapshot.Name, known.Snapshot, restore.AcceptOlder); err != nil {
		d.block("%s", err)
	} else if rotated := restorecheck.RotatedSince(current, restore.Snapshot.Name, known.Snapshot); len(rotated) > 0 {
		d.warn("the snapshot is from before a rotation of the %s: the CAs stay, but Secrets and access rules revoked since then come back", restorecheck.NameCAs(rotated))
	}
}

func (d *description) restoreInput() core.Input {
	in := core.Input{Cluster: d.cluster, State: cmp.Or(d.state, &clusterstate.State{}), Timing: core.DefaultTiming()}
	if d.known != nil {
		in.Now, in.Seen, in.Mark, in.RecoverFlags = d.known.Now, d.known.Seen, d.known.Mark, d.known.RecoverFlags
	}
	in.NodeName = in.State.AgentOn
	return in
}

// forecastRestore returns nil if the machines were not probed.
func (d *description) forecastRestore(restore schema.RestoreOperation) *ops.RestoreForecast {
	if d.known == nil || d.known.Seen == nil {
		return nil
	}
	in := d.restoreInput()
	if d.state == nil { // Assume the machines are managed. The agent checks at the start.
		in.State = &clusterstate.State{Machines: map[string]*clusterstate.MachineState{}}
		for _, m := range d.cluster.Machines {
			in.State.Machines[m.Metadata.Name] = &clusterstate.MachineState{Managed: true, TakenFrom: in.Seen[m.Metadata.Name].Config.Owner}
		}
	}
	forecast := ops.ForecastRestore(in, restore, d.known.Previous)
	d.warnOfSilence(in.Seen)
	return &forecast
}

// warnOfSilence warns of control planes whose observations are missing or incomplete.
func (d *description) warnOfSilence(seen map[string]core.Seen) {
	for _, name := range slices.Sorted(maps.Keys(seen)) {
		one := seen[name]
		switch {
		case one.Mode == talos.ModeUnknown:
			d.warn("this plan was made without a response from %s (%s); Ichor checks again before it starts", name, cmp.Or(one.Problem, "no response"))
		case one.Problem != "":
			d.warn("this plan was made from an incomplete response from %s (%s); Ichor checks again before it starts", name, one.Problem)
		}
	}
}

// restores describes the snapshot.
func (d *description) restores(restore schema.RestoreOperation) {
	say := func(format string, args ...any) {
		d.plan.Restores = append(d.plan.Restores, fmt.Sprintf(format, args...))
	}
	known := d.known
	if known == nil {
		return
	}
	at, _ := backup.ParseName(restore.Snapshot.Name)
	line := fmt.Sprintf("%s: taken %s, %s ago", restore.Snapshot.Name, at.Format(time.RFC3339), duration.Age(known.Now.Sub(at)))
	if d.state != nil && at.Before(d.state.RebuiltAt()) {
		d.warn("the snapshot is of the previous cluster: an empty etcd was bootstrapped at %s", d.state.RebuiltAt().UTC().Format(time.RFC3339))
	}
	s := known.Snapshot
	if s == nil && known.File != "" {
		say("%s, according to --taken-at or the file's name", line)
		d.warn("the snapshot is not added to the index, so retention never deletes it")
	} else if s == nil {
		say("%s", line)
		d.warn("this snapshot is not authenticated by the index (%s); any node of the cluster can create one that decrypts, so verify where it came from",
			known.Unlisted)
		if !restore.AcceptUnlisted {
			d.block("restoring a snapshot that is not in the index requires --accept-unlisted")
		}
	} else {
		say("%s; %s; etcd revision %d; taken from %s", line, bytesize.Text(s.Size), s.Revision, cmp.Or(s.Member, "a control plane"))
		if s.Copied {
			say("it is a copy of that member's database, so it lacks no write of that member unless etcd has had a quorum since")
		}
		if s.PreRestore {
			d.warn("%s", s.PreRestoreWarning())
		}
		switch {
		case s.Drill == nil:
			say("it has not been tested; 'ichor backup drill %s %s' tests it on this machine", s.Name, d.backupFlags())
		case s.Drill.Passed:
			say("it passed a drill at %s (%d keys)", s.Drill.At.UTC().Format(time.RFC3339), s.Drill.Keys)
		default:
			d.refuse(diag.Newf("its last drill failed at %s: %s", s.Drill.At.UTC().Format(time.RFC3339), s.Drill.Problem).
				With(remedy.Do("choose another snapshot, or repeat the drill if the cause was local")))
		}
	}
	if known.PreRestore != "" {
		say("the newer %s is a pre-restore snapshot, which is restored only by name", known.PreRestore)
	}
	if known.Newer > 0 {
		say("it is not the newest: %s newer (see 'ichor backup list')", ops.IsOrAre(known.Newer, "listed snapshot"))
	}
	if p := known.Proved; p != nil && p.Name != restore.Snapshot.Name {
		say("the newest snapshot that passed a drill is %s, taken %s ago", p.Name, duration.Age(known.Now.Sub(p.Time)))
	}
	if known.Opened == nil {
		say("its contents were not checked (%s)", cmp.Or(known.NotOpened, "it was not downloaded"))
		return
	}
	if warning := known.Opened.CorruptionWarning(); warning != "" {
		d.warn("%s", warning)
	}
	if known.File != "" {
		say("it is uploaded from %s after you confirm: %s", known.File, holds(*known.Opened))
		return
	}
	d.detail(&d.plan.Restores, "it was downloaded and decrypted: %s", holds(*known.Opened))
}

// holds summarizes a key space.
func holds(c keyspace.Counts) string {
	text := fmt.Sprintf("%d keys", c.Keys)
	var parts []string
	for _, resource := range []string{"nodes", "namespaces", "pods", "deployments", "services", "configmaps", "secrets"} {
		if n := c.Resources[resource]; n > 0 {
			if n == 1 {
				resource = strings.TrimSuffix(resource, "s")
			}
			parts = append(parts, fmt.Sprintf("%d %s", n, resource))
		}
	}
	if len(parts) > 0 {
		text += ", including " + strings.Join(parts, ", ")
	}
	return text
}

func (d *description) restoreSteps(restore schema.RestoreOperation, forecast *ops.RestoreForecast) {
	names := slices.Sorted(maps.Keys(restore.ControlPlanes))
	raised := "with a raised revision so that API clients reload their data"
	if !restore.BumpsRevision() {
		raised = "with its revision unchanged"
	}
	d.step("snapshot %s is downloaded, decrypted and verified against its signed digest before anything changes; %s",
		restore.Snapshot.Name, keepsReplaced(restore, forecast))
	switch {
	case forecast == nil:
		d.step("the old etcd data is removed: if etcd is healthy with two or more members, "+
			"all but one leave it and the last is reset (EPHEMERAL is wiped, or only ETCD if etcd has its own partition); otherwise all control planes are reset (%s)", strings.Join(names, ", "))
		d.step("the snapshot is restored on %s, %s, and verified", cmp.Or(restore.Target, "one control plane"), raised)
		d.step("the other control planes join one at a time; those that left etcd are rebooted first")
		why := "the machines were not probed"
		if d.known != nil && d.known.NotAsked != "" {
			why = d.known.NotAsked
		}
		d.warn("Ichor chooses which control planes to wipe when the restore starts (%s)", why)
	case forecast.Machines == nil:
	case forecast.Holder != "":
		left := slices.DeleteFunc(slices.Clone(forecast.Machines), func(name string) bool { return name == forecast.Holder })
		d.step("etcd is healthy with %d members, so only one machine is wiped: %s etcd one at a time, losing only etcd data", len(forecast.Machines), goOrGoes(left))
		d.step("a minute later, once their API servers have stopped, %s is reset, which wipes %s and the last copy of the old etcd; "+
			"until then, a cancellation rejoins the others", forecast.Holder, d.partitions(forecast.Holder))
		d.step("%s recovers etcd from the snapshot, %s; the result is verified against the snapshot", forecast.Target, raised)
		if len(left) > 1 {
			d.warn("the control planes' roles follow etcd's current leader; an election before the restore starts can change them")
		}
		if forecast.Holder != forecast.Target {
			d.step("%s joins etcd after its reset", forecast.Holder)
		}
	default:
		d.step("all control planes are wiped, because %s: %s reset (%s)", forecast.Full, isOrAreList(forecast.Machines), d.partitions(forecast.Machines...))
		d.step("%s recovers etcd from the snapshot, %s; the result is verified against the snapshot", forecast.Target, raised)
		if len(forecast.Machines) > 1 {
			d.step("the other control planes join one at a time")
		}
	}
	if rebooted := rebootedMachines(restore, forecast); rebooted != "" {
		d.step("%s", d.describeReboots(rebooted))
	}
	d.step("%s", d.describeKubernetes(restore))
	d.step("once the Kubernetes API responds, the kubelet and the kube-proxy, " +
		"Cilium and Flannel pods are restarted on machines that were not wiped or rebooted; every machine must then be healthy; " +
		"after 10 minutes without progress, an unhealthy control plane pauses the restore, and other problems are reported")
	d.step("a snapshot of the restored etcd is stored, and becomes the default for the next restore")
	d.step("%s", lasts(len(names), forecast))
}

// restoreOutline states the steps in the terms of their consequences.
func (d *description) restoreOutline(restore schema.RestoreOperation, forecast *ops.RestoreForecast) {
	if restore.RequireCopy {
		d.outline("the current etcd data is saved, so that the restore can be undone")
	} else {
		d.outline("if etcd responds, its data is saved, so that the restore can be undone")
	}
	if forecast != nil && forecast.Machines != nil {
		d.outline("%s wiped and rebooted without a drain, and %s recovers etcd from the snapshot", isOrAreList(forecast.Wiped), forecast.Target)
	} else {
		d.outline("the old etcd is wiped, which reboots one or all control planes without a drain, and %s recovers it from the snapshot",
			cmp.Or(restore.Target, "one control plane"))
	}
	if rebooted := rebootedMachines(restore, forecast); rebooted != "" {
		d.outline("%s", d.describeReboots(rebooted))
	}
	d.outline("%s", d.describeKubernetes(restore))
	least, most := restoreMinutes(len(restore.ControlPlanes), forecast)
	d.outline("the Kubernetes API is down for about %d to %d minutes; pods keep running on the machines that are not wiped or rebooted", least, most)
}

// rebootedMachines returns the subject and verb for the control planes that leave etcd and must reboot to
// join again, or "" if there are none.
func rebootedMachines(restore schema.RestoreOperation, forecast *ops.RestoreForecast) string {
	if forecast == nil && len(restore.ControlPlanes) > 2 {
		return "each control plane that is neither wiped nor recovers etcd is"
	}
	if forecast == nil || forecast.Holder == "" {
		return ""
	}
	names := slices.DeleteFunc(slices.Clone(forecast.Machines), func(name string) bool { return name == forecast.Holder || name == forecast.Target })
	if len(names) == 0 {
		return ""
	}
	return isOrAreList(names)
}

func (d *description) describeReboots(machines string) string {
	return fmt.Sprintf("%s rebooted to join etcd, after a drain of up to %s that does not wait for PodDisruptionBudgets",
		machines, duration.Format(d.cluster.Object.Spec.Rollout.Drain.Limit()))
}

// restoreMinutes estimates a restore's duration from the number of boots and joins.
func restoreMinutes(members int, forecast *ops.RestoreForecast) (least, most int) {
	// A boot takes 2 to 5 minutes, a join 1, and the API servers and recovery 2.
	boots := 1
	if forecast == nil || forecast.Holder != "" {
		boots = max(1, members-1)
	}
	if forecast != nil && forecast.Holder != "" && forecast.Holder == forecast.Target {
		boots = members
	}
	return boots*2 + members - 1 + 2, boots*5 + members - 1 + 2
}

// lasts describes a restore's duration and its limits.
func lasts(members int, forecast *ops.RestoreForecast) string {
	least, most := restoreMinutes(members, forecast)
	return fmt.Sprintf("expect %d to %d minutes if a machine boots in 2 to 5; the Kubernetes API is down for most of that time; "+
		"the restore pauses if etcd has not recovered after 1 hour, or if it has not finished after 2.5 hours", least, most)
}

// restoreLoses describes what is permanently lost.
func (d *description) restoreLoses(restore schema.RestoreOperation, forecast *ops.RestoreForecast) {
	say := func(format string, args ...any) { d.plan.Lost = append(d.plan.Lost, fmt.Sprintf(format, args...)) }
	since := "since the snapshot"
	if at, ok := backup.ParseName(restore.Snapshot.Name); ok {
		since = "since " + at.Format(time.RFC3339)
		if d.known != nil {
			since += " (" + duration.Age(d.known.Now.Sub(at)) + ")"
		}
	}
	say("everything written to the Kubernetes API of %s %s; objects deleted since then reappear", d.cluster.Name(), since)
	wiped := "on the wiped control planes (one if etcd is healthy, otherwise all)"
	if forecast != nil && len(forecast.Wiped) > 0 {
		d.plan.Wipes = forecast.Wiped
		wiped = "on " + strings.Join(slices.DeleteFunc(slices.Clone(forecast.Wiped), func(name string) bool { return d.keepsPodData([]string{name}) }), ", ")
	}
	takes := d.cluster.Object.Spec.ControlPlanesSchedulable()
	switch {
	case d.keepsPodData(d.plan.Wipes):
	case takes:
		say("pod data %s: local and hostPath volumes, emptyDirs, images and logs (EPHEMERAL); workers are not wiped", wiped)
	default:
		say("images, logs and static pod data %s (EPHEMERAL); workers are not wiped", wiped)
	}
	if takes && restore.LocalDataLoss != ops.LocalDataLossAccepted && !d.keepsPodData(slices.Collect(maps.Keys(restore.ControlPlanes))) {
		d.plan.AsksLocalDataLoss = true
		d.block("the control planes of %s are schedulable, so local volumes on them may be erased; accept this with --local-data-loss accepted",
			d.cluster.Name())
	}
	d.changedSince(say)
}

// changedSince compares the snapshot's Nodes with the machines that Git has.
func (d *description) changedSince(say func(string, ...any)) {
	if d.known == nil || d.known.Opened == nil {
		return
	}
	nodes := d.known.Opened.Nodes
	have := map[string]bool{}
	var joined, gone []string
	for _, m := range d.cluster.Machines {
		if !m.Spec.Approved || d.removed(m.Metadata.Name) {
			continue
		}
		node := m.Metadata.Name
		if m.Spec.Hostname != "" {
			node = m.Spec.Hostname
		} else if d.state != nil && d.state.Machines[node] != nil && d.state.Machines[node].Hostname != "" {
			node = d.state.Machines[node].Hostname
		}
		have[node] = true
		if !slices.Contains(nodes, node) {
			joined = append(joined, node)
		}
	}
	for _, node := range nodes {
		if !have[node] {
			gone = append(gone, node)
		}
	}
	switch {
	case len(nodes) == 0:
		say("the snapshot has no Nodes: it was taken before any machine joined Kubernetes, or from an unrelated etcd")
	case len(joined)+len(gone) == 0:
		d.detail(&d.plan.Lost, "no Node is lost: the snapshot's %s the same as in Git", ops.IsOrAre(len(nodes), "Node"))
	}
	if len(nodes) > 0 && len(joined) > 0 {
		say("the Nodes of machines that joined since then: %s; their kubelets register them again, without manually added labels, taints and cordons",
			ops.SomeOf(joined))
	}
	if len(gone) > 0 {
		d.warn("the Nodes of machines that were removed since then reappear as not Ready: %s; delete them afterwards (kubectl delete node)", ops.SomeOf(gone))
	}
}

func goOrGoes(names []string) string {
	if len(names) == 1 {
		return names[0] + " leaves"
	}
	return strings.Join(names, ", ") + " leave"
}

func isOrAreList(names []string) string {
	if len(names) == 1 {
		return names[0] + " is"
	}
	return strings.Join(names, ", ") + " are"
}

// backupFlags returns the flags that select the restore's backup in a fleet of any size.
func (d *description) backupFlags() string {
	flags := "--cluster " + d.cluster.Name()
	if len(d.cluster.Backups) > 1 {
		flags += " --backup " + d.spec.EtcdRestore.BackupRef.Name
	}
	return flags
}
