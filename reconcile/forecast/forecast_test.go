package forecast_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/reconcile/engine/converge"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/forecast"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/support/decidetest"
)

// foretold are the calls of a forecast, one a line.
func foretold(f forecast.Forecast) []string {
	var calls []string
	for _, step := range f.Steps {
		if step.Action != nil {
			calls = append(calls, step.String())
		}
	}
	return calls
}

// reasons are what is said of each machine and of the cluster.
func reasons(s *clusterstate.State) map[string]string {
	found := map[string]string{"": readout.Of(s.Ready).Reason}
	for name, m := range s.Machines {
		found[name] = readout.Of(m.Ready).Reason
	}
	return found
}

// TestAForecastIsWhatTheAgentThenDoes foretells from one look at the model of the transcripts, lets an agent run on that model, and
// compares each call, in its order, and what is said of each machine in the end.
func TestAForecastIsWhatTheAgentThenDoes(t *testing.T) {
	for _, c := range []struct {
		name                   string
		controlPlanes, workers int
		fresh                  bool // the machines wait in maintenance mode
		change                 func(s *decidetest.Story)
		calls                  int
		reason, of             string // what is said of a machine in the end, of the cluster where none is named
	}{
		{name: "a new cluster of one control plane", controlPlanes: 1, fresh: true, calls: 2, reason: "Ready"},
		{name: "a new cluster of three control planes and two workers", controlPlanes: 3, workers: 2, fresh: true, calls: 6, reason: "Ready"},
		{name: "a new cluster of five control planes", controlPlanes: 5, fresh: true, calls: 6, reason: "Ready"},
		{name: "a new cluster with one control plane over the cap", controlPlanes: 5, fresh: true, calls: 5, of: "cp-5", reason: "ControlPlaneOverCap",
			change: func(s *decidetest.Story) { s.Do("count 3") }},
		{name: "nothing changed", controlPlanes: 3, workers: 1, reason: "Ready"},
		{name: "a change that needs no reboot", controlPlanes: 3, workers: 3, calls: 12, reason: "Ready",
			change: func(s *decidetest.Story) { s.Do("git config config-2") }},
		{name: "a change that needs a reboot of each", controlPlanes: 3, workers: 2, calls: 25, of: "w-2", reason: "Ready",
			change: func(s *decidetest.Story) {
				s.Do("kubernetes pods=0")
				s.Do("git config config-2")
				for _, name := range []string{"cp-1", "cp-2", "cp-3", "w-1", "w-2"} {
					s.Do("machine " + name + " reboot-because=machine.install")
				}
			}},
		{name: "a change that needs a reboot of one", controlPlanes: 3, workers: 2, calls: 13, of: "cp-2", reason: "Ready",
			change: func(s *decidetest.Story) {
				s.Do("kubernetes pods=0")
				s.Do("git config config-2")
				s.Do("machine cp-2 reboot-because=machine.files")
			}},
		{name: "a change that needs a reboot of each, by hand", controlPlanes: 3, workers: 2, calls: 2, of: "w-2", reason: "RebootRequired",
			change: func(s *decidetest.Story) {
				s.Do("git reboots manual")
				s.Do("git config config-2")
				for _, name := range []string{"cp-1", "cp-2", "cp-3", "w-1", "w-2"} {
					s.Do("machine " + name + " reboot-because=machine.install")
				}
			}},
		{name: "a change and two workers at a time", controlPlanes: 1, workers: 4, calls: 10, reason: "Ready",
			change: func(s *decidetest.Story) { s.Do("git config config-2"); s.Do("git max-unavailable-workers 2") }},
		{name: "a new worker", controlPlanes: 3, workers: 1, calls: 1, reason: "Ready",
			change: func(s *decidetest.Story) { s.Do("git add w-9 role=worker ip=10.0.0.99 at=2026-11-29T11:00:00Z") }},
		{name: "from three control planes to five, and a changed config", controlPlanes: 3, workers: 1, calls: 10, reason: "Ready",
			change: func(s *decidetest.Story) {
				s.Do("count 5")
				s.Do("git add cp-4 role=controlplane ip=10.0.0.14 at=2026-11-29T11:00:00Z")
				s.Do("git add cp-5 role=controlplane ip=10.0.0.15 at=2026-11-29T11:01:00Z")
				s.Do("git config config-2")
			}},
		{name: "a fifth control plane with a count of three is held", controlPlanes: 4, calls: 0, of: "cp-5", reason: "ControlPlaneOverCap",
			change: func(s *decidetest.Story) {
				s.Do("count 3")
				s.Do("git add cp-5 role=controlplane ip=10.0.0.15 at=2026-11-29T11:01:00Z")
			}},
		{name: "a shrink makes changes of control planes wait", controlPlanes: 3, workers: 1, calls: 2, of: "cp-1", reason: "ChangePending",
			change: func(s *decidetest.Story) { s.Do("count 1"); s.Do("git config config-2") }},
		{name: "a machine taken out of Git", controlPlanes: 3, workers: 2, calls: 8, of: "w-1", reason: "Unmanaged",
			change: func(s *decidetest.Story) { s.Do("git delete w-1"); s.Do("git config config-2") }},
		{name: "a machine that is no longer approved", controlPlanes: 1, workers: 2, calls: 4, of: "w-2", reason: "NotApproved",
			change: func(s *decidetest.Story) { s.Do("git machine w-2 approved=no"); s.Do("git config config-2") }},
		{name: "a control plane that is no longer approved", controlPlanes: 3, calls: 0, of: "cp-3", reason: "NotApproved",
			change: func(s *decidetest.Story) { s.Do("git machine cp-3 approved=no"); s.Do("git config config-2") }},
		{name: "a paused machine", controlPlanes: 3, workers: 2, calls: 8, of: "w-1", reason: "Paused",
			change: func(s *decidetest.Story) { s.Do("git machine w-1 pause=mending"); s.Do("git config config-2") }},
		{name: "a paused cluster", controlPlanes: 3, workers: 2, calls: 0, reason: "Paused",
			change: func(s *decidetest.Story) { s.Do("git pause a freeze"); s.Do("git config config-2") }},
		{name: "a machine under another name", controlPlanes: 3, workers: 1, calls: 8, reason: "Ready",
			change: func(s *decidetest.Story) { s.Do("git rename cp-2 node-2"); s.Do("git config config-2") }},
		{name: "a worker that doesn't answer", controlPlanes: 1, workers: 2, calls: 2, of: "w-1", reason: "Unreachable",
			change: func(s *decidetest.Story) { s.Do("machine w-1 power=off"); s.Do("git config config-2") }},
		{name: "a control plane that doesn't answer", controlPlanes: 3, workers: 1, calls: 2, of: "cp-2", reason: "Unreachable",
			change: func(s *decidetest.Story) { s.Do("machine cp-2 power=off"); s.Do("git config config-2") }},
		{name: "a machine that is another Ichor's", controlPlanes: 1, workers: 1, calls: 2, of: "w-1", reason: "ManagedElsewhere",
			change: func(s *decidetest.Story) { s.Do("machine w-1 owner=other"); s.Do("git config config-2") }},
		{name: "a member whose machine lost its data", controlPlanes: 3, calls: 0, reason: "Ready",
			change: func(s *decidetest.Story) { s.Do("machine cp-3 data=lost"); s.Do("machine cp-3 power=cycle") }},
		{name: "a control plane whose etcd service failed", controlPlanes: 3, calls: 1, reason: "Ready",
			change: func(s *decidetest.Story) { s.Do("machine cp-3 data=lost service=Failed") }},
		{name: "a member that never got its name", controlPlanes: 3, calls: 1, reason: "Ready",
			change: func(s *decidetest.Story) { s.Do("machine cp-3 nameless=yes"); s.Do("pass"); s.Do("wait 6m") }},
		{name: "a try that is under way", controlPlanes: 3, workers: 1, calls: 7, reason: "Ready",
			change: func(s *decidetest.Story) { s.Do("git config config-2"); s.Do("pass") }},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := &decidetest.Story{T: t}
			s.Do(fmt.Sprintf("machines %d %d", c.controlPlanes, c.workers))
			s.Drive.Overlay = s.Overlay
			if !c.fresh {
				s.Do("run")
				require.Equal(t, "Ready", readout.Of(s.Drive.State.Ready).Reason)
			}
			if c.change != nil {
				c.change(s)
			}
			s.Drive.Overlay = s.Overlay
			f := forecast.Foretell(s.Drive.Input())
			require.False(t, f.Unfinished)
			before := len(s.Drive.Log)
			s.Do("run")
			require.Equal(t, s.Drive.Log[before:], foretoldOr(f))
			require.Len(t, foretold(f), c.calls)
			require.Equal(t, reasons(s.Drive.State), reasons(f.End.Next))
			require.Equal(t, c.reason, reasons(f.End.Next)[c.of])
		})
	}
}

func foretoldOr(f forecast.Forecast) []string {
	if calls := foretold(f); calls != nil {
		return calls
	}
	return []string{}
}

// TestAForecastFromGitAloneIsWhatTheAgentThenDoes imagines the cluster as it stands at the base, and compares what it foretells with
// what an agent does on machines that really got there.
func TestAForecastFromGitAloneIsWhatTheAgentThenDoes(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(s *decidetest.Story)
	}{
		{"nothing", func(*decidetest.Story) {}},
		{"a live change", func(s *decidetest.Story) { s.Do("git config config-2") }},
		{"two more control planes", func(s *decidetest.Story) {
			s.Do("count 5")
			s.Do("git add cp-4 role=controlplane ip=10.0.0.14 at=2026-11-29T11:00:00Z")
			s.Do("git add cp-5 role=controlplane ip=10.0.0.15 at=2026-11-29T10:59:00Z")
		}},
		{"a worker goes and another comes", func(s *decidetest.Story) {
			s.Do("git delete w-1")
			s.Do("git add w-3 role=worker ip=10.0.0.53 at=2026-11-29T11:00:00Z")
			s.Do("git config config-2")
		}},
		{"a pause", func(s *decidetest.Story) { s.Do("git machine cp-2 pause=x"); s.Do("git config config-2") }},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := &decidetest.Story{T: t}
			s.Do("machines 3 2")
			s.Do("run")
			base := s.Drive.Input()
			wanted := map[string]core.ConfigView{}
			for _, m := range base.Cluster.Machines {
				wanted[m.Metadata.Name] = core.ConfigView{Wanted: "config-1"}
			}
			settled := forecast.Settled(base, wanted)
			require.Equal(t, reasons(base.State), reasons(settled.State), "it stands as the machines really do")
			c.change(s)
			in := s.Drive.Input()
			before := s.Drive.Input().Seen
			in.State, in.Seen = settled.State, map[string]core.Seen{}
			for name, seen := range settled.Seen {
				seen.Config = before[name].Config
				in.Seen[name] = seen
			}
			for _, m := range in.Cluster.Machines {
				if _, known := in.Seen[m.Metadata.Name]; !known {
					in.Seen[m.Metadata.Name] = forecast.Waiting(m, core.ConfigView{Wanted: s.Drive.Wanted})
				}
			}
			for name := range in.Seen {
				if in.Cluster.Machine(name) == nil && in.State.Machines[name] == nil {
					delete(in.Seen, name)
				}
			}
			f := forecast.Foretell(in)
			log := len(s.Drive.Log)
			s.Do("run")
			require.Equal(t, s.Drive.Log[log:], foretoldOr(f))
			require.Equal(t, reasons(s.Drive.State), reasons(f.End.Next))
		})
	}
}

func TestAForecastChangesNothingOfWhatItWasGiven(t *testing.T) {
	s := &decidetest.Story{T: t}
	s.Do("machines 3 1")
	s.Do("run")
	s.Do("git config config-2")
	in, again := s.Drive.Input(), s.Drive.Input()
	first, second := forecast.Foretell(in), forecast.Foretell(in)
	require.Equal(t, again, in)
	require.Equal(t, foretold(first), foretold(second))
	require.NotEmpty(t, foretold(first))
}

// TestAForecastShowsWhoJoinsEtcd is about the steps that machines take by themselves.
func TestAForecastShowsWhoJoinsEtcd(t *testing.T) {
	s := &decidetest.Story{T: t}
	s.Do("machines 3 1")
	f := forecast.Foretell(s.Drive.Input())
	var steps []string
	for _, step := range f.Steps {
		steps = append(steps, step.String())
	}
	require.Equal(t, []string{
		"first-config cp-1 where mode=maintenance", "first-config cp-2 where mode=maintenance", "first-config cp-3 where mode=maintenance",
		"first-config w-1 where mode=maintenance", "bootstrap cp-1 where data=absent", "join cp-2", "join cp-3"}, steps)
	members, voters, healthy, need := forecast.Members(core.Input{Cluster: s.Drive.Cluster, State: f.End.Next, Seen: f.Seen})
	slices.Sort(members)
	require.Equal(t, []string{"cp-1", "cp-2", "cp-3"}, members)
	require.Equal(t, []int{3, 3, 2}, []int{voters, healthy, need})
	require.ElementsMatch(t, []string{"cp-1", "cp-2", "cp-3", "w-1"}, slices.Collect(maps.Keys(f.Seen)))
}

func TestAForecastLiftsNoCordonOfOthersAndThoseOfItsOwn(t *testing.T) {
	d := decidetest.UpWithKubernetes(t)
	d.Overlay = map[string]func(*core.Seen){"w-1": func(seen *core.Seen) { seen.Unschedulable = fact.Yes }, "w-2": func(seen *core.Seen) { seen.Unschedulable = fact.Yes }}
	d.State = core.CloneState(d.State)
	d.State.Cordons = []clusterstate.LeftCordon{{Machine: "w-2", Evacuation: clusterstate.Evacuation{Node: "w-2", NodeUID: "uid-w-2", Owner: converge.CordonForRollout, Cordoned: true}}}
	steps := forecast.Foretell(d.Input()).Steps
	require.Len(t, steps, 1)
	require.Equal(t, "uncordon w-2", steps[0].String())
}
