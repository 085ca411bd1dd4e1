package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/model"
)

const (
	thenReboot      = "    then: reboot\n"
	eraseSystemDisk = thenReboot + "    eraseSystemDisk: true\n"
)

// approveNow approves a machine now, under its name, and pushes that.
func (s *scenario) approveNow(m *model.Machine) {
	s.locked(func() { s.cluster.machines[m.Name] = &wantedMachine{m: m, approved: true, at: time.Now()} })
	s.push("approve " + m.Name)
}

func (s *scenario) deleteFile(name string) {
	s.locked(func() { delete(s.cluster.machines, name) })
	s.push("delete " + name)
}

// requireJoined waits for the cluster, and requires that the machine itself runs in the role.
func (s *scenario) requireJoined(m *model.Machine, role schema.Role) {
	s.t.Helper()
	s.awaitReady()
	s.locked(func() {
		require.True(s.t, m.Configured(), "%s was not installed", m.Name)
		require.Equal(s.t, string(role), m.Active.Provider.Machine().Type().String())
		require.Equal(s.t, role == schema.RoleControlPlane, m.Serves())
	})
}

// betweenRemovalAndApproval has the ways in which Git can get from one to the other.
var betweenRemovalAndApproval = map[string]func(s *scenario, name string){
	"the file stays":       func(*scenario, string) {},
	"the deletion is lost": (*scenario).deleteFile,
	"the deletion is seen": func(s *scenario, name string) {
		s.deleteFile(name)
		s.await("the record to go", func(state *clusterstate.State) bool { return state.Machines[name] == nil })
	},
}

func TestReuse_SameMachine(t *testing.T) {
	t.Parallel()
	for way, between := range betweenRemovalAndApproval {
		t.Run(way, func(t *testing.T) {
			play(t, 1, 2, func(s *scenario) {
				m := s.machine("w-1")
				s.awaitOperation(s.signAction("remove", "w-1", thenReboot), clusterstate.OperationCompleted)
				s.sleep(5 * time.Minute)
				s.locked(func() { require.False(t, m.Configured(), "the old approval installed it") })
				between(s, "w-1")
				s.approveNow(m)
				s.requireJoined(m, schema.RoleWorker)
			})
		})
	}
}

func TestReuse_OtherRole(t *testing.T) {
	t.Parallel()
	for way, between := range betweenRemovalAndApproval {
		t.Run(way, func(t *testing.T) {
			play(t, 3, 2, func(s *scenario) {
				s.powerOffForGood("cp-3")
				s.awaitOperation(s.signAction("remove", "cp-3", "    gone: true\n"), clusterstate.OperationCompleted)
				s.awaitOperation(s.signAction("remove", "w-1", thenReboot), clusterstate.OperationCompleted)
				between(s, "w-1")
				m := s.machine("w-1")
				s.locked(func() { m.Role = schema.RoleControlPlane })
				s.approveNow(m)
				s.requireJoined(m, schema.RoleControlPlane)
			})
		})
	}
}

func (s *scenario) powerOffForGood(name string) {
	s.locked(func() {
		m := s.machine(name)
		m.PowerOff()
		m.Dead = true
		m.TouchedAt = time.Now()
	})
	s.sleep(5 * time.Minute)
}

// successorOf returns new hardware with the name and hostname of a machine.
func (s *scenario) successorOf(name string) (successor *model.Machine) {
	s.locked(func() { successor = s.w.addMachine(s.cluster.c, name, s.machine(name).Role) })
	return successor
}

func TestReuse_NameOfADeadControlPlane(t *testing.T) {
	t.Parallel()
	for way, between := range betweenRemovalAndApproval {
		t.Run(way, func(t *testing.T) {
			play(t, 3, 0, func(s *scenario) {
				s.powerOffForGood("cp-3")
				// Unless the deletion is awaited, the agent gets all commits before the removal starts.
				removal := s.signAction("remove", "cp-3", "    gone: true\n")
				between(s, "cp-3")
				m := s.successorOf("cp-3")
				s.approveNow(m)
				s.awaitOperation(removal, clusterstate.OperationCompleted)
				s.requireJoined(m, schema.RoleControlPlane)
				s.locked(func() { require.Len(t, m.Etcd.Members, 3) })
			}, unreported)
		})
	}
}

func (s *scenario) requireRefusedBy(rule string) {
	s.t.Helper()
	s.sleep(5 * time.Minute)
	refused := s.state().Revision.Refused
	require.NotNil(s.t, refused)
	require.Contains(s.t, display.Text(refused.Findings[0]), rule)
}

func TestReuse_RoleNeedsARemoval(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		var declared model.Machine
		s.locked(func() { declared = *s.machine("w-1") })
		declared.Role = schema.RoleControlPlane
		s.deleteFile("w-1")
		s.approveNow(&declared)
		s.awaitStatus("w-1", "^ChangeRefused: w-1 runs as a worker")
		s.sleep(5 * time.Minute)
		s.locked(func() { require.Equal(t, "worker", s.machine("w-1").Active.Provider.Machine().Type().String()) })
	}, unreported)
}

func TestReuse_KeepsTheApprovalCap(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.awaitOperation(s.signAction("remove", "w-1", thenReboot), clusterstate.OperationCompleted)
		m := s.machine("w-1")
		s.locked(func() { s.want(s.cluster, "cp-2", schema.RoleControlPlane, true) })
		s.push("a replacement")
		s.locked(func() { m.Role = schema.RoleControlPlane })
		s.approveNow(m)
		s.awaitStatus("w-1", "^ControlPlaneOverCap")
		s.sleep(5 * time.Minute)
		s.locked(func() { require.False(t, m.Configured()) })
	}, unreported)
}

func TestRemove_ErasesTheSystemDiskOnlyOnRequest(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.locked(func() {
			s.machine("w-1").Preinstalled = true
			s.machine("w-2").Preinstalled = true
		})
		s.awaitOperation(s.typed("ichor node remove w-1 --then reboot"), clusterstate.OperationCompleted)
		s.awaitOperation(s.typed("ichor node remove w-2 --then reboot --erase-system-disk"), clusterstate.OperationCompleted)
		s.locked(func() {
			require.True(t, s.machine("w-1").Preinstalled)
			require.False(t, s.machine("w-2").Preinstalled)
		})
	})
}

func TestRemove_ReportsADiskThatStillHoldsTalos(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.locked(func() { s.machine("w-1").Misread = func(o *talos.Observation) { o.Preinstalled = fact.Yes } })
		removal := s.signAction("remove", "w-1", eraseSystemDisk)
		require.Contains(t, display.Text(s.awaitOperation(removal, clusterstate.OperationPaused).Message), "a disk still holds Talos")
	})
}

func TestRemove_NamesAConfigInUserData(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.locked(func() { s.machine("w-1").UserData = s.machine("w-1").Active })
		removal := s.signAction("remove", "w-1", thenReboot)
		op := s.awaitOperation(removal, clusterstate.OperationPaused)
		require.Regexp(t, "nocloud user data.*destroy the VM, then cancel this operation .*, then run 'ichor node remove w-1 --gone", display.Text(op.Message))
		s.powerOffForGood("w-1")
		s.control(s.cluster, op, false, "")
		s.awaitOperation(removal, clusterstate.OperationCancelled)
		s.awaitOperation(s.typed("ichor node remove w-1 --gone"), clusterstate.OperationCompleted)
	}, onNoCloud)
}

func TestReuse_AgentKilled(t *testing.T) {
	t.Parallel()
	killAtEachEffect(t, "erasing a machine and adding it again", 1, func(s *scenario, arm func()) {
		m := s.machine("w-1")
		arm()
		s.awaitOperation(s.signAction("remove", "w-1", eraseSystemDisk), clusterstate.OperationCompleted)
		s.approveNow(m)
		s.requireJoined(m, schema.RoleWorker)
		require.Equal(s.t, []string{"w-1"}, s.calls("reset-machine"))
	})
}

func TestReuse_Histories(t *testing.T) {
	t.Parallel()
	events := []event{{3, (*run).signRemove}, {1, (*run).pushLive}, {1, (*run).kill}}
	for seed := range uint64(10) {
		result := runSeed(t, seed, sharedKeys(t), Options{events: events})
		if result.Faults["removed machine approved again"] > 0 {
			return
		}
	}
	t.Fatal("no history reuses a machine")
}
