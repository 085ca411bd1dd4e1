package soak

import (
	"context"
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

// scene is a cluster of three control planes with an etcd, and a worker, with one agent that is the writer.
func scene(t *testing.T, keys *Keys) (*World, *process) {
	t.Helper()
	w := newWorld(1, keys)
	c := w.addCluster("prod", 1, keys.Clusters[0])
	for _, name := range []string{"cp-1", "cp-2", "cp-3", "w-1"} {
		role := schema.RoleControlPlane
		if name == "w-1" {
			role = schema.RoleWorker
		}
		m := w.addMachine(c, name, role)
		m.Stage, m.Service = model.StageRunning, "Running"
	}
	c.Machine("cp-1").Bootstrap()
	e := c.Etcds[0]
	for n, name := range []string{"cp-2", "cp-3"} {
		member := e.Members[0]
		member.ID, member.Name = uint64(n+1), name
		e.Members = append(e.Members, member)
		m := c.Machine(name)
		m.Etcd, m.Member = e, member.ID
	}
	return w, &process{w: w, host: &host{w: w, name: "agent-1"}, id: "agent-1.1"}
}

// put lets a process write a state.
func put(t *testing.T, w *World, p *process, s *clusterstate.State) {
	t.Helper()
	s.SchemaVersion = clusterstate.SchemaVersion
	content, err := json.Marshal(s)
	require.NoError(t, err)
	data, err := statefile.EncodeRecord(w.clusters[0].keys.Sealer, "prod/state.json", 1, objectstore.NewNonce(), content)
	require.NoError(t, err)
	_, err = (&watchedStore{Memory: w.store, p: p}).Put(context.Background(), "prod/state.json", data, objectstore.If{})
	require.NoError(t, err)
}

// TestTheMonitorSeesBrokenPromises shows that each promise can be found broken.
func TestTheMonitorSeesBrokenPromises(t *testing.T) {
	t.Parallel()
	keys := sharedKeys(t)
	mine := clusterstate.Writer{ID: "agent-1.1", Epoch: 1}
	lock := &clusterstate.Lock{Holder: "operation:1", Reason: diag.New("a test")}
	intent := func(w *World, name, action, operation string) *clusterstate.Intent {
		m := w.clusters[0].Machine(name)
		return &clusterstate.Intent{Nonce: "n-" + name + action, Action: action, Machine: name, UUID: m.UUID, BootID: m.BootID(), Operation: operation, Writer: mine}
	}
	// rebootBeside reboots w-1 while a call has taken w-2 down.
	rebootBeside := func(w *World, p *process, parallel int, zone string) {
		c := w.clusters[0]
		c.parallel, c.zones = parallel, map[string]string{"w-2": zone}
		w.addMachine(c, "w-2", schema.RoleWorker).DownBy = "reboot"
		put(t, w, p, &clusterstate.State{Writer: mine, Lock: lock, Flights: statetest.Calling(intent(w, "w-1", "reboot", ""))})
		w.monitor.accepted(p, taken{Call: model.Call{Machine: c.Machine("w-1"), Method: "Reboot", Action: "reboot"}})
	}
	for _, test := range []struct {
		name, broken string
		do           func(w *World, p *process)
	}{
		{"a reboot that was meant breaks none", "", func(w *World, p *process) {
			put(t, w, p, &clusterstate.State{Writer: mine, Lock: lock, Flights: statetest.Calling(intent(w, "cp-2", "reboot", ""))})
			w.monitor.accepted(p, taken{Call: model.Call{Machine: w.clusters[0].Machine("cp-2"), Method: "Reboot", Action: "reboot"}})
		}},
		{"a call that nobody meant", "without an intent that explains it", func(w *World, p *process) {
			put(t, w, p, &clusterstate.State{Writer: mine, Lock: lock, Flights: statetest.Calling(intent(w, "cp-2", "reboot", ""))})
			w.monitor.accepted(p, taken{Call: model.Call{Machine: w.clusters[0].Machine("cp-3"), Method: "Reboot", Action: "reboot"}})
		}},
		{"a call made twice for one intent", "accepted twice for one intent", func(w *World, p *process) {
			put(t, w, p, &clusterstate.State{Writer: mine, Lock: lock, Flights: statetest.Calling(intent(w, "w-1", "reboot", ""))})
			for range 2 {
				w.monitor.accepted(p, taken{Call: model.Call{Machine: w.clusters[0].Machine("w-1"), Method: "Reboot", Action: "reboot"}})
			}
		}},
		{"a destructive intent without the lock", "without the cluster lock", func(w *World, p *process) {
			put(t, w, p, &clusterstate.State{Writer: mine, Flights: statetest.Calling(intent(w, "w-1", "reboot", ""))})
		}},
		{"two workers down at once", "while w-2 was still down by a call, and the limit is 1", func(w *World, p *process) {
			rebootBeside(w, p, 0, "")
		}},
		{"a wave within its limit breaks none", "", func(w *World, p *process) { rebootBeside(w, p, 2, "") }},
		{"a wave in two zones", "in another zone", func(w *World, p *process) { rebootBeside(w, p, 2, "b") }},
		{"a control plane in a wave", "was not known", func(w *World, p *process) {
			w.clusters[0].parallel = 2
			put(t, w, p, &clusterstate.State{Writer: mine, Lock: lock, Flights: []clusterstate.Flight{inWave(intent(w, "w-1", "reboot", "")), inWave(intent(w, "cp-2", "reboot", ""))}})
		}},
		{"a first wave of two installs", "only 0 workers run that version", func(w *World, p *process) {
			c := w.clusters[0]
			c.parallel = 2
			w.addMachine(c, "w-2", schema.RoleWorker).Stage = model.StageRunning
			put(t, w, p, &clusterstate.State{Writer: mine, Lock: lock, Flights: []clusterstate.Flight{inWave(intent(w, "w-1", "install", "")), inWave(intent(w, "w-2", "install", ""))}})
			w.monitor.accepted(p, taken{Call: model.Call{Machine: c.Machine("w-1"), Method: "Install", Action: "install", Note: "installer:v1.13.7"}})
		}},
		{"a second bootstrap", "a second bootstrap", func(w *World, p *process) {
			for _, name := range []string{"cp-2", "cp-3"} {
				put(t, w, p, &clusterstate.State{Writer: mine, Lock: lock, Flights: statetest.Calling(intent(w, name, "bootstrap", ""))})
				w.monitor.accepted(p, taken{Call: model.Call{Machine: w.clusters[0].Machine(name), Method: "Bootstrap", Action: "bootstrap"}})
				put(t, w, p, &clusterstate.State{Writer: mine, Lock: lock})
			}
		}},
		{"a quorum that is lost", "leaves 1 of 3 members", func(w *World, p *process) {
			w.clusters[0].Machine("cp-1").PowerOff()
			put(t, w, p, &clusterstate.State{Writer: mine, Lock: lock, Flights: statetest.Calling(intent(w, "cp-2", "reboot", ""))})
			w.monitor.accepted(p, taken{Call: model.Call{Machine: w.clusters[0].Machine("cp-2"), Method: "Reboot", Action: "reboot"}})
		}},
		{"an operation that nobody signed", "which nobody signed who may", func(w *World, p *process) {
			put(t, w, p, &clusterstate.State{Writer: mine, Lock: lock, Flights: statetest.Calling(intent(w, "w-1", "reboot", "0123456789abcdef"))})
		}},
		{"a write of one who isn't the writer", "names agent-9 as its writer", func(w *World, p *process) {
			put(t, w, p, &clusterstate.State{Writer: clusterstate.Writer{ID: "agent-9", Epoch: 1}})
		}},
		{"an operation that is done and wasn't", "took 0 calls for it", func(w *World, p *process) {
			w.monitor.signed["d"] = true
			put(t, w, p, &clusterstate.State{Writer: mine, Operations: []*clusterstate.OperationState{{Name: "op-1", Digest: "d", Kind: "node", Action: "reboot",
				Target: "w-1", Phase: clusterstate.OperationCompleted}}})
		}},
		{"a machine that is Ready and is off", "says that w-1 is Ready", func(w *World, p *process) {
			w.clusters[0].Machine("w-1").PowerOff()
			put(t, w, p, &clusterstate.State{Writer: mine, Machines: map[string]*clusterstate.MachineState{"w-1": {Ready: clusterstate.NewReadiness(clusterstate.Condition{Status: true})}}})
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			w, p := scene(t, keys)
			test.do(w, p)
			if test.broken == "" {
				require.Empty(t, w.monitor.broken)
				return
			}
			require.NotEmpty(t, w.monitor.broken)
			require.Contains(t, w.monitor.broken[0], test.broken)
		})
	}
}

func inWave(i *clusterstate.Intent) clusterstate.Flight {
	i.InWave = true
	return clusterstate.Flight{Intent: i}
}
