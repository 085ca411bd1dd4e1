package ops

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/keyspace"
	"ichor.maesh.dev/backup/revision"
	"ichor.maesh.dev/internal/bytesize"
	"ichor.maesh.dev/internal/restorecheck"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// localDataLossAccepted is the acknowledgement required if control planes are schedulable.
const localDataLossAccepted = "accepted"

// RestoreKnown is the information for a restore plan that does not come from the state.
type RestoreKnown struct {
	Now time.Time
	// Snapshot is the entry in the authenticated index; if nil, Unlisted explains why. Newer counts
	// newer entries. Proved is the newest that passed a drill.
	Snapshot *backup.Snapshot
	Unlisted string
	Newer    int
	Proved   *backup.Snapshot
	// PreRestore names the newest snapshot if that is a pre-restore one and was not chosen.
	PreRestore string
	// Opened summarizes the snapshot's content; if nil, NotOpened explains why.
	Opened    *keyspace.Counts
	NotOpened string
	// StorageVersion is etcd's, if the snapshot was opened.
	StorageVersion string
	// Seen holds the control planes; if nil, NotAsked explains why. Mark is as in core.Input.
	Seen     map[string]core.Seen
	NotAsked string
	Mark     string
	// Previous is the destination's last restore marker, or nil if absent or not read.
	Previous *recovery.Marker
	// Inside holds warnings about storage hosted in the cluster being restored.
	Inside []string
	// RecoverFlags are the extra flags that 'ichor restore --recover-cluster' needs.
	RecoverFlags string
}

// DescribeRestore is [DescribeOperation] with additional information about a restore.
func DescribeRestore(cluster core.Cluster, state *statefile.State, op *schema.TalosOperation, known RestoreKnown, objections ...string) OperationPlan {
	return describe(cluster, state, op, &known, objections...)
}

func describeRestore(d *description) {
	restore := *d.spec.EtcdRestore
	forecast := d.forecastRestore(restore)
	d.restores(restore)
	d.restoreSteps(restore, forecast)
	d.restoreLoses(restore, forecast)
	if forecast != nil && forecast.Refuse != "" {
		d.block("%s", forecast.Refuse)
	}
	if forecast != nil {
		d.checkVersions(restore, forecast.releases)
	}
	if !restore.BumpsRevision() {
		d.warn("revisionBump: false winds etcd's revision back: controllers and pods that watch the API and live through this may be wrong without an error, for as long as they run; " +
			"kubelets, kube-proxy, cilium and flannel are begun anew, all others are yours to restart")
	}
	for name := range restore.Without {
		if restore.ControlPlanes[name] != "" {
			d.block("%s is named both as one to restore on and as one that is off for good", name)
		}
	}
	if len(restore.Without) > 0 {
		d.warn("not waited for, because they are off for good: %s; never power them on again as they are", strings.Join(slices.Sorted(maps.Keys(restore.Without)), ", "))
	}
	d.warn("pods run on meanwhile; what they change in Kubernetes waits until its API is back")
	if d.known != nil {
		for _, inside := range d.known.Inside {
			d.warn("%s", inside)
		}
		in := d.restoreInput()
		d.plan.WayOut = RecoverCommand(&in, &restore, false)
	}
}

func (d *description) checkVersions(restore schema.RestoreOperation, nodes restorecheck.Nodes) {
	contents := revision.Contents{StorageVersion: d.known.StorageVersion}
	if d.known.Opened != nil {
		contents.Counts = *d.known.Opened
	}
	if err := nodes.Check(restorecheck.SnapshotOf(contents, d.known.Snapshot), restore.AcceptOlder); err != nil {
		d.block("%s", err)
	}
}

func (d *description) restoreInput() core.Input {
	in := core.Input{Cluster: d.cluster, State: d.state, Timing: core.DefaultTiming()}
	if in.State == nil {
		in.State = &statefile.State{}
	}
	if d.known != nil {
		in.Now, in.Seen, in.Mark, in.RecoverFlags = d.known.Now, d.known.Seen, d.known.Mark, d.known.RecoverFlags
	}
	in.NodeName = in.State.AgentOn
	return in
}

// forecastRestore returns nil if the machines were not probed.
func (d *description) forecastRestore(restore schema.RestoreOperation) *restoreForecast {
	if d.known == nil || d.known.Seen == nil {
		return nil
	}
	in := d.restoreInput()
	if d.state == nil { // Assume the machines are managed. The agent checks at the start.
		in.State = &statefile.State{Machines: map[string]*statefile.MachineState{}}
		for _, m := range d.cluster.Machines {
			in.State.Machines[m.Metadata.Name] = &statefile.MachineState{Managed: true, TakenFrom: in.Seen[m.Metadata.Name].Config.Owner}
		}
	}
	forecast := ForecastRestore(in, restore, d.known.Previous)
	d.warnOfSilence(in.Seen)
	return &forecast
}

// warnOfSilence warns of control planes whose observations are missing or incomplete.
func (d *description) warnOfSilence(seen map[string]core.Seen) {
	for _, name := range slices.Sorted(maps.Keys(seen)) {
		one := seen[name]
		switch {
		case one.Mode == talos.ModeUnknown:
			d.warn("what is said here was decided without an answer of %s (%s); the agent looks again before it begins", name, cmp.Or(one.Problem, "no answer"))
		case one.Problem != "":
			d.warn("what is said here was decided on a part of %s's answer (%s); the agent looks again before it begins", name, one.Problem)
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
	line := fmt.Sprintf("%s: taken %s, %s ago", restore.Snapshot.Name, at.Format(time.RFC3339), inDays(known.Now.Sub(at)))
	s := known.Snapshot
	if s == nil {
		say("%s", line)
		d.warn("the index doesn't vouch for this snapshot (%s): every node of the cluster can make one that opens, so be sure where it is from", known.Unlisted)
		if !restore.AcceptUnlisted {
			d.block("a snapshot that the index doesn't list is restored only with --accept-unlisted")
		}
	} else {
		say("%s; %s; etcd's revision %d; taken from %s", line, bytesize.Text(s.Size), s.Revision, cmp.Or(s.Member, "a control plane"))
		if s.PreRestore {
			d.warn("%s", s.PreRestoreWarning())
		}
		switch {
		case s.Drill == nil:
			say("no drill has proved it; 'ichor backup drill %s' does, on this machine", s.Name)
		case s.Drill.Passed:
			say("a drill restored it at %s: %d keys", s.Drill.At.UTC().Format(time.RFC3339), s.Drill.Keys)
		default:
			d.block("its last drill failed at %s: %s; take another snapshot, or drill it again if that was this machine's fault", s.Drill.At.UTC().Format(time.RFC3339), s.Drill.Problem)
		}
	}
	if known.PreRestore != "" {
		say("the newer %s is a pre-restore snapshot, which is restored only by name", known.PreRestore)
	}
	if known.Newer > 0 {
		say("it is not the newest: %s newer ('ichor backup list' names all)", IsOrAre(known.Newer, "listed snapshot"))
	}
	if p := known.Proved; p != nil && p.Name != restore.Snapshot.Name {
		say("the newest that a drill has proved is %s, taken %s ago", p.Name, inDays(known.Now.Sub(p.Time)))
	}
	if known.Opened == nil {
		say("it was not opened here (%s)", cmp.Or(known.NotOpened, "it was not fetched"))
		return
	}
	say("it was fetched and opened here: %s", holds(*known.Opened))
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
		text += ", among them " + strings.Join(parts, ", ")
	}
	return text
}

func (d *description) restoreSteps(restore schema.RestoreOperation, forecast *restoreForecast) {
	names := slices.Sorted(maps.Keys(restore.ControlPlanes))
	raised := "its revision raised so that whatever lives through this reads everything anew"
	if !restore.BumpsRevision() {
		raised = "its revision left as it is"
	}
	d.step("nothing is changed before the snapshot %s was fetched, opened and compared with its signed digest; where etcd answers, a pre-restore snapshot is stored first, so that the "+
		"restore can be undone", restore.Snapshot.Name)
	switch {
	case forecast == nil:
		d.step("etcd's data is taken from the control planes: gently where etcd is healthy with two or more members, when all but one leave it, and that one is reset (EPHEMERAL is wiped); "+
			"else all of them are reset (%s)", strings.Join(names, ", "))
		d.step("the snapshot is restored on one of them, %s, and compared with what was stored", raised)
		d.step("the others join that; those that left are rebooted for it, one at a time")
		why := "the machines were not asked"
		if d.known != nil && d.known.NotAsked != "" {
			why = d.known.NotAsked
		}
		d.warn("which of the two ways it takes is decided when it begins (%s)", why)
	case forecast.Machines == nil:
	case forecast.Holder != "":
		left := slices.DeleteFunc(slices.Clone(forecast.Machines), func(name string) bool { return name == forecast.Holder })
		back := slices.DeleteFunc(slices.Clone(left), func(name string) bool { return name == forecast.Target })
		d.step("it goes gently, because etcd is healthy with %d members: %s out of etcd, one at a time, and keep all but their etcd data", len(forecast.Machines), goOrGoes(left))
		d.step("a minute later, when their API servers are gone, %s is reset: its EPHEMERAL is wiped, and with it the last of the old etcd; until then a cancel has the others join it again", forecast.Holder)
		d.step("%s gets the snapshot and recovers from it, %s; what it began with is compared with the snapshot", forecast.Target, raised)
		if len(back) > 0 {
			d.warn("the control planes' roles follow etcd's current leader; an election before the restore starts can change them")
			d.step("%s joins it by itself; %s rebooted for it, one at a time", forecast.Holder, isOrAreList(back))
		} else {
			d.step("%s joins it", forecast.Holder)
		}
	default:
		d.step("all is wiped, because %s: %s reset in one pass (EPHEMERAL)", forecast.Full, isOrAreList(forecast.Machines))
		d.step("%s gets the snapshot and recovers from it, %s; what it began with is compared with the snapshot", forecast.Target, raised)
		if len(forecast.Machines) > 1 {
			d.step("the others join it, one at a time")
		}
	}
	d.step("when the Kubernetes API answers, the kubelets of machines that were neither wiped nor rebooted are restarted, and their pods of kube-proxy, cilium and " +
		"kube-flannel are replaced one by one; then every machine must be healthy; after ten minutes without progress, a control plane that is not pauses the restore, and anything else is reported")
	d.step("a snapshot of the restored etcd is stored, and becomes the default for the next restore")
	d.step("%s", lasts(len(names), forecast))
}

// lasts estimates a restore's duration from the number of boots and joins.
func lasts(members int, forecast *restoreForecast) string {
	// A boot takes 2 to 5 minutes, a join 1, and the API servers and recovery 2.
	boots := 1
	if forecast == nil || forecast.Holder != "" {
		boots = max(1, members-1)
	}
	least, most := boots*2+members-1+2, boots*5+members-1+2
	return fmt.Sprintf("expect %d to %d minutes, if a machine boots in 2 to 5; the Kubernetes API is away for most of that. It pauses, with the reason, where etcd has not recovered "+
		"after an hour, and after two and a half in all", least, most)
}

// restoreLoses describes what is permanently lost.
func (d *description) restoreLoses(restore schema.RestoreOperation, forecast *restoreForecast) {
	say := func(format string, args ...any) { d.plan.Lost = append(d.plan.Lost, fmt.Sprintf(format, args...)) }
	since := "since the snapshot"
	if at, ok := backup.ParseName(restore.Snapshot.Name); ok {
		since = "since " + at.Format(time.RFC3339)
		if d.known != nil {
			since += " (" + inDays(d.known.Now.Sub(at)) + ")"
		}
	}
	say("everything that was written to the Kubernetes API of %s %s; what was deleted since comes back", d.cluster.Name(), since)
	wiped := "on the control planes that are wiped: one of them where etcd is healthy, else all"
	if forecast != nil && len(forecast.Wiped) > 0 {
		wiped = "on " + strings.Join(forecast.Wiped, ", ")
	}
	takes := d.cluster.Object.Spec.ControlPlanesSchedulable()
	if takes {
		say("what pods keep %s: local and hostPath volumes, emptyDirs, images and logs (EPHEMERAL); workers keep theirs", wiped)
	} else {
		say("images, logs and what static pods keep %s (EPHEMERAL); workers keep theirs", wiped)
	}
	if takes && restore.LocalDataLoss != localDataLossAccepted {
		d.block("pods may run on the control planes of %s, and that what they keep there is lost must be accepted: --local-data-loss accepted", d.cluster.Name())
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
		say("the snapshot holds no Node: it is from before any machine joined Kubernetes, or of an etcd that something else used")
	case len(joined)+len(gone) == 0:
		say("no machine came or went since: the snapshot's %s those that Git has", IsOrAre(len(nodes), "Node"))
	}
	if len(nodes) > 0 && len(joined) > 0 {
		say("of machines that joined since, what Kubernetes knows: %s; their kubelets register them again by themselves, without labels, taints and cordons that were put on by hand",
			someOf(joined))
	}
	if len(gone) > 0 {
		d.warn("the Nodes of machines that left since come back, not Ready: %s; delete them afterwards (kubectl delete node)", someOf(gone))
	}
}

// someOf joins names, truncating a long list.
func someOf(names []string) string {
	const most = 20
	if len(names) > most {
		return strings.Join(names[:most], ", ") + fmt.Sprintf(" and %d more", len(names)-most)
	}
	return strings.Join(names, ", ")
}

func goOrGoes(names []string) string {
	if len(names) == 1 {
		return names[0] + " goes"
	}
	return strings.Join(names, ", ") + " go"
}

func isOrAreList(names []string) string {
	if len(names) == 1 {
		return names[0] + " is"
	}
	return strings.Join(names, ", ") + " are"
}

func IsOrAre(n int, what string) string {
	if n == 1 {
		return Numbered(n, what) + " is"
	}
	return Numbered(n, what) + " are"
}

// inDays formats a duration with at most two units.
func inDays(d time.Duration) string {
	hours, minutes := int(d.Hours()), int(d.Minutes())
	switch {
	case d < time.Minute:
		return fmt.Sprintf("%ds", int(max(d, 0).Seconds()))
	case hours < 1:
		return fmt.Sprintf("%dm", minutes)
	case hours < 48:
		return fmt.Sprintf("%dh%02dm", hours, minutes%60)
	}
	return fmt.Sprintf("%dd%dh", hours/24, hours%24)
}
