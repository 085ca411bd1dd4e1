package opplan_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/keyspace"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/reconcile/report/opplan"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/support/decidetest"
)

// TestARestoreIsForecastAsItIsBegun holds what is said beforehand to what the agent decides it by.
func TestARestoreIsForecastAsItIsBegun(t *testing.T) {
	deaf := func(s ops.Situation) {
		for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
			decidetest.ChangeSeen(s, name, func(seen *core.Seen) { seen.Etcd.Members = nil })
		}
	}
	for name, test := range map[string]struct {
		change               func(s ops.Situation, spec *schema.RestoreOperation)
		on                   string
		target, holder, full string
		wiped                []string
		refuse               string
	}{
		"etcd is healthy":          {func(ops.Situation, *schema.RestoreOperation) {}, "", "cp-1", "cp-2", "", []string{"cp-2"}, ""},
		"the agent runs on cp-3":   {func(ops.Situation, *schema.RestoreOperation) {}, "cp-3", "cp-3", "cp-2", "", []string{"cp-2"}, ""},
		"etcd gives no answer":     {func(s ops.Situation, _ *schema.RestoreOperation) { deaf(s) }, "", "cp-1", "", "no control plane returned a member list", []string{"cp-1", "cp-2", "cp-3"}, ""},
		"the agent would be wiped": {func(s ops.Situation, _ *schema.RestoreOperation) { deaf(s) }, "cp-1", "cp-2", "", "no control plane returned", []string{"cp-1", "cp-2", "cp-3"}, "ichor restore --recover-cluster"},
		"one gives no answer":      {func(s ops.Situation, _ *schema.RestoreOperation) { decidetest.SilenceMachine(s, "cp-3") }, "", "", "", "", nil, "if it is permanently down, cancel this operation, then sign a restore with --without"},
		"one is another machine":   {func(_ ops.Situation, spec *schema.RestoreOperation) { spec.ControlPlanes["cp-3"] = "other" }, "", "", "", "", nil, "cp-3 with UUID other"},
		"local data is asked elsewhere": {func(s ops.Situation, _ *schema.RestoreOperation) {
			s.In.Cluster.Object.Spec.ControlPlane.Schedulable = nil
		}, "", "cp-1", "cp-2", "",
			[]string{"cp-2"}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := decidetest.Restorable()
			test.change(s, s.Spec.EtcdRestore)
			in := *s.In
			in.State, in.NodeName = s.Next, test.on
			forecast := ops.ForecastRestore(in, *s.Spec.EtcdRestore, nil)
			require.Equal(t, []string{test.target, test.holder}, []string{forecast.Target, forecast.Holder})
			require.Equal(t, test.wiped, forecast.Wiped)
			require.Contains(t, forecast.Full, test.full)
			require.Equal(t, test.full == "", forecast.Full == "")
			require.Equal(t, test.refuse == "", display.Text(forecast.Refuse) == "", display.Text(forecast.Refuse))
			require.Contains(t, display.Text(forecast.Refuse), test.refuse)
			require.NotContains(t, display.Text(forecast.Refuse), ops.NothingChanged)
		})
	}
}

func TestThePlanOfARestoreSaysWhatIsLostAndTheWayOut(t *testing.T) {
	s := decidetest.Restorable()
	cluster := s.In.Cluster
	takes := true
	cluster.Object.Spec.ControlPlane.Schedulable = &takes
	worker := &schema.TalosMachine{Metadata: schema.ObjectMeta{Name: "w-2"}}
	worker.Spec.Role, worker.Spec.Approved = schema.RoleWorker, true
	cluster.Machines = append(cluster.Machines, worker)
	taken := time.Date(2026, 11, 29, 10, 0, 0, 0, time.UTC)
	listed := &backup.Snapshot{Name: "etcd-20261129T100000Z.snapshot.age", Time: taken, Size: 5 << 20, Revision: 4711, Member: "cp-3",
		Drill: &backup.DrillResult{At: taken.Add(time.Hour), Passed: true, Keys: 12}}
	known := opplan.RestoreKnown{Now: taken.Add(26 * time.Hour), Snapshot: listed, Newer: 2, Seen: s.In.Seen, RecoverFlags: "--fleet . --state s3://ichor/prod",
		Opened: &keyspace.Counts{Revision: 4711, Keys: 12, Resources: map[string]int64{"nodes": 4, "pods": 3}, Nodes: []string{"cp-1", "cp-2", "cp-3", "w-1"}},
		Inside: []string{"the state is kept inside"}}
	op := &schema.TalosOperation{Metadata: schema.ObjectMeta{Name: "op"}, Spec: s.Spec}
	op.Spec.Kind, op.Spec.ClusterRef.Name = schema.OperationEtcdRestore, "prod"
	plan := opplan.DescribeRestore(cluster, s.Next, op, known)
	text := strings.Join(append(append(append(append([]string{}, plan.Restores...), plan.Steps...), plan.Lost...), plan.Warnings...), "\n")
	for _, want := range []string{"taken 2026-11-29T10:00:00Z, 26h00m ago; 5.0 MiB; etcd revision 4711; taken from cp-3", "it passed a drill at 2026-11-29T11:00:00Z (12 keys)",
		"it is not the newest: 2 listed snapshots are newer", "12 keys, including 4 nodes, 3 pods", "etcd is healthy with 3 members, so only one machine is wiped: cp-1, cp-3 leave etcd",
		"cp-2 is reset", "cp-1 recovers etcd from the snapshot", "cp-3 is rebooted to join", "expect 8 to 14 minutes", "since 2026-11-29T10:00:00Z (26h00m)", "pod data on cp-2: local and hostPath volumes",
		"the Nodes of machines that joined since then: w-2", "the Nodes of machines that were removed since then reappear as not Ready: w-1", "the state is kept inside"} {
		require.Contains(t, text, want)
	}
	require.Subset(t, plan.Outline, []string{
		"cp-2 is wiped and rebooted without a drain, and cp-1 recovers etcd from the snapshot",
		"cp-3 is rebooted to join etcd, after a drain of up to 10m that does not wait for PodDisruptionBudgets",
		"the control planes keep their Kubernetes version",
	})
	require.Equal(t, "ichor restore --recover-cluster --cluster prod --backup hourly --snapshot etcd-20261129T100000Z.snapshot.age --fleet . --state s3://ichor/prod", plan.WayOut)
	require.Len(t, plan.Blockers, 1)
	require.Contains(t, plan.Blockers[0], "--local-data-loss accepted")

	// The only control plane carries the agent: it is refused with the command, since nobody would be left to go on.
	op.Spec.EtcdRestore.LocalDataLoss = "accepted"
	require.Empty(t, opplan.DescribeRestore(cluster, s.Next, op, known).Blockers)
	s.Next.AgentOn = "cp-1"
	deaf := map[string]core.Seen{}
	for name, seen := range s.In.Seen {
		seen.Etcd.Members = nil
		deaf[name] = seen
	}
	known.Seen = deaf
	plan = opplan.DescribeRestore(cluster, s.Next, op, known)
	require.Len(t, plan.Blockers, 1)
	require.Contains(t, plan.Blockers[0], "this agent runs on cp-1")
	require.Contains(t, plan.Blockers[0], "ichor restore --recover-cluster --cluster prod")

	// What can't be known is said, and doesn't block; what the index doesn't vouch for does.
	known.Seen, known.NotAsked, known.Opened, known.NotOpened, known.Snapshot, known.Unlisted = nil, "no control plane answers this machine", nil, "--no-fetch", nil, "there is no index"
	plan = opplan.DescribeRestore(cluster, nil, op, known)
	require.Len(t, plan.Blockers, 1)
	require.Contains(t, plan.Blockers[0], "--accept-unlisted")
	text = strings.Join(append(plan.Restores, plan.Warnings...), "\n")
	require.Contains(t, text, "its contents were not checked (--no-fetch)")
	require.Contains(t, text, "when the restore starts (no control plane answers this machine)")
}

func TestThePlanOfARestoreNamesTheControlPlanesThatDidNotTellAll(t *testing.T) {
	const silent, partly = "made without a response from cp-3", "made from an incomplete response from cp-3 (reading its services: no answer in time)"
	for name, test := range map[string]struct {
		change    func(*core.Seen)
		want, not string
	}{
		"all told all":          {func(*core.Seen) {}, "", "this plan was made"},
		"one gave no answer":    {func(seen *core.Seen) { *seen = core.Seen{Observation: talos.Observation{Problem: "no answer in time"}} }, silent + " (no answer in time)", "incomplete"},
		"one gave no reason":    {func(seen *core.Seen) { *seen = core.Seen{} }, silent + " (no response)", "incomplete"},
		"one gave a part of it": {func(seen *core.Seen) { seen.Problem = "reading its services: no answer in time" }, partly, "without a response"},
	} {
		t.Run(name, func(t *testing.T) {
			s := decidetest.Restorable()
			decidetest.ChangeSeen(s, "cp-3", test.change)
			op := &schema.TalosOperation{Metadata: schema.ObjectMeta{Name: "op"}, Spec: s.Spec}
			op.Spec.Kind, op.Spec.ClusterRef.Name = schema.OperationEtcdRestore, "prod"
			warnings := strings.Join(opplan.DescribeRestore(s.In.Cluster, s.Next, op, opplan.RestoreKnown{Now: s.In.Now, Seen: s.In.Seen}).Warnings, "\n")
			require.Contains(t, warnings, test.want)
			require.NotContains(t, warnings, test.not)
		})
	}
}

// A worker that was broken into says that it is called like the agent's node, or has its address.
func TestAMachinesOwnWordDoesNotHideTheOneThatTheAgentRunsOn(t *testing.T) {
	liar := func(s ops.Situation, say func(*talos.Observation)) {
		m := s.In.Cluster.Machines[0]
		worker := *m
		worker.Metadata.Name, worker.Spec.Role, worker.Spec.Endpoint, worker.Spec.UUID, worker.Spec.Hostname = "a-worker", schema.RoleWorker, "10.0.0.99", "uuid-of-the-worker", ""
		s.In.Cluster.Machines = append([]*schema.TalosMachine{&worker}, s.In.Cluster.Machines...)
		seen := core.Seen{Observation: talos.Observation{UUID: worker.Spec.UUID, Mode: talos.ModeConfigured}}
		say(&seen.Observation)
		s.In.Seen["a-worker"] = seen
	}
	for name, c := range map[string]struct {
		node      string
		addresses []string
		say       func(*talos.Observation)
		want      string
	}{
		"it takes the name that Git gives another": {"cp-2", nil, func(o *talos.Observation) { o.Hostname = "cp-2" }, "cp-2"},
		"it takes the address that Git gives":      {"", []string{"10.0.0.12"}, func(o *talos.Observation) { o.Addresses = []string{"10.0.0.12"} }, "cp-2"},
		"it takes the name that another reports":   {"talos-x", nil, func(o *talos.Observation) { o.Hostname = "talos-x" }, "cp-3"},
		"it shows another UUID":                    {"talos-y", nil, func(o *talos.Observation) { o.Hostname, o.UUID = "talos-y", "another" }, ""},
		"it is the one":                            {"talos-z", nil, func(o *talos.Observation) { o.Hostname = "talos-z" }, "a-worker"},
	} {
		t.Run(name, func(t *testing.T) {
			s := decidetest.Restorable()
			cp3 := s.In.Seen["cp-3"]
			cp3.Hostname = "talos-x"
			s.In.Seen["cp-3"] = cp3
			liar(s, c.say)
			s.In.NodeName, s.In.LocalAddresses = c.node, c.addresses
			require.Equal(t, c.want, core.OwnMachine(s.In))
		})
	}
}

func TestForecastRestore_MixedEtcd(t *testing.T) {
	for name, test := range map[string]struct {
		agent          string
		unhealthy      bool
		holder, refuse string
	}{
		"agent outside":                  {holder: "cp-2"},
		"agent on a newer member":        {agent: "cp-2", holder: "cp-1"},
		"agent on the oldest":            {agent: "cp-3", holder: "cp-2"},
		"all wiped":                      {unhealthy: true},
		"all wiped, agent on the oldest": {agent: "cp-3", unhealthy: true, refuse: "only cp-3 has the oldest etcd"},
	} {
		t.Run(name, func(t *testing.T) {
			s := decidetest.Restorable()
			for machine, version := range map[string]string{"cp-1": "v1.14.1", "cp-2": "v1.14.1", "cp-3": "v1.13.6"} {
				decidetest.ChangeSeen(s, machine, func(seen *core.Seen) {
					if seen.TalosVersion = version; test.unhealthy {
						seen.Etcd.Members = nil
					}
				})
			}
			in := *s.In
			in.State, in.NodeName = s.Next, test.agent
			forecast := ops.ForecastRestore(in, *s.Spec.EtcdRestore, nil)
			require.Equal(t, []string{"cp-3", test.holder}, []string{forecast.Target, forecast.Holder})
			require.Equal(t, test.refuse == "", display.Text(forecast.Refuse) == "", display.Text(forecast.Refuse))
			require.Contains(t, display.Text(forecast.Refuse), test.refuse)
		})
	}
}

func TestDescribeRestore_NewerStorageVersion(t *testing.T) {
	s := decidetest.Restorable()
	decidetest.ChangeSeen(s, "cp-2", func(seen *core.Seen) { seen.TalosVersion = "v1.13.6" })
	op := &schema.TalosOperation{Spec: s.Spec}
	op.Spec.Kind, op.Spec.ClusterRef.Name = schema.OperationEtcdRestore, "prod"
	plan := opplan.DescribeRestore(s.In.Cluster, s.Next, op, opplan.RestoreKnown{Seen: s.In.Seen, StorageVersion: "3.7.0"})
	require.Contains(t, strings.Join(plan.Blockers, "\n"), "storage version v3.7")
}

func TestDescribeRestore_EarlierCAs(t *testing.T) {
	s := decidetest.Restorable()
	op := &schema.TalosOperation{Spec: s.Spec}
	op.Spec.Kind, op.Spec.ClusterRef.Name = schema.OperationEtcdRestore, "prod"
	known := opplan.RestoreKnown{Snapshot: &backup.Snapshot{Name: "listed", CAs: clusterstate.SnapshotCAs{Talos: "a"}}}
	const rotation = "before a rotation of the Talos CA"
	blockers := func(state *clusterstate.State) string {
		return strings.Join(opplan.DescribeRestore(s.In.Cluster, state, op, known).Blockers, "\n")
	}

	known.Authorities = clusterstate.Authorities{"os": {SHA256: "b"}}
	require.Contains(t, blockers(nil), rotation)
	s.Next.Authorities = clusterstate.Authorities{"os": {SHA256: "a"}}
	require.NotContains(t, blockers(s.Next), rotation, "the state has the CAs in use")

	op.Spec.EtcdRestore.AcceptOlder = true
	require.NotContains(t, blockers(nil), rotation)
	require.Contains(t, strings.Join(opplan.DescribeRestore(s.In.Cluster, nil, op, known).Warnings, "\n"), rotation)
}

func TestRestorePlan_AvoidsLastTarget(t *testing.T) {
	s := decidetest.Restorable()
	s.Next.LastRestore = &clusterstate.RestoreRecord{Target: "cp-1"}
	plan := opplan.DescribeRestore(s.In.Cluster, s.Next, &schema.TalosOperation{Spec: s.Spec}, opplan.RestoreKnown{Seen: s.In.Seen})
	steps := strings.Join(plan.Steps, "\n")
	require.Contains(t, steps, "cp-3 recovers etcd from the snapshot")
	require.Contains(t, steps, "cp-1 is rebooted")
}
