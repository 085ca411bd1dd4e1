package soak

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/model"
)

const (
	tpmKey  = "{slot: 1, tpm: {}}"
	kmsKey  = "{slot: 3, kms: {endpoint: 'https://kms.example.com:4050'}}"
	deadKey = "{slot: 2, kms: {endpoint: '" + model.DeadKMS + "'}}"
)

func withEncryptedState(s *scenario) { s.cluster.stateKeys = []string{nodeKey} }

func (s *scenario) pushKeys(keys ...string) {
	s.locked(func() { s.cluster.stateKeys = keys })
	s.push(fmt.Sprint("the keys ", keys))
}

// requireSlots checks the keys on the disk of every machine.
func (s *scenario) requireSlots(slots ...int) {
	s.t.Helper()
	s.locked(func() {
		for _, m := range s.cluster.c.Machines {
			require.False(s.t, m.Undecryptable, m.Name)
			require.Equal(s.t, slots, m.KeySlots("STATE"), m.Name)
		}
	})
}

func TestKeys_SuccessMeansThatTheDiskHasThem(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.pushKeys(nodeKey, tpmKey)
		s.requireSuccess()
		s.requireSlots(0, 1)
		s.pushKeys(tpmKey)
		s.requireSuccess()
		s.requireSlots(1)
		require.Len(s.t, s.calls("reboot"), 2*2*3)
	}, withEncryptedState)
}

func TestKeys_BothRebootsAreInThePlan(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.pushKeys(nodeKey, tpmKey)
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.requireSlots(0, 1)
	}, withEncryptedState, withoutAgent)
}

func TestKeys_SignedRebootReplacesADroppedOne(t *testing.T) {
	t.Parallel()
	for dropped := range 2 {
		t.Run(fmt.Sprint("reboot ", dropped+1), func(t *testing.T) {
			play(t, 1, 0, func(s *scenario) {
				s.pushKeys(nodeKey, tpmKey)
				require.True(s.t, s.until(time.Hour, func() bool { return len(s.calls("reboot")) == dropped }))
				s.locked(func() {
					s.machine("cp-1").Inject(model.Fault{Method: model.AnySequence, Kind: model.DropEffect, Times: 1})
				})
				s.awaitStatus("cp-1", "^RolloutStopped: cp-1 did not reboot")
				s.sleep(time.Hour)
				require.Len(s.t, s.calls("reboot"), dropped+1, "the request is not repeated")

				s.awaitOperation(s.signAction("reboot", "cp-1", ""), clusterstate.OperationCompleted)
				s.awaitReady()
				s.requireSlots(0, 1)
				require.Len(s.t, s.calls("reboot"), 3)
			}, withEncryptedState)
		})
	}
}

func TestKeys_FailedEnrollmentStopsAtOneMachine(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		s.pushKeys(nodeKey, deadKey)
		const first = "cp-2"
		s.awaitStatus(first, "^RolloutStopped: .*error adding key slot 2")
		require.Equal(s.t, []string{first, first}, s.calls("reboot"))

		s.pushKeys(deadKey)
		s.awaitStatus(first, "^ChangeRefused: .*no remaining key is on the disk .error adding key slot 2")
		s.sleep(time.Hour)
		require.Equal(s.t, []string{first}, s.calls("config-stage"))

		s.pushKeys(nodeKey)
		s.awaitReady()
		s.requireSlots(0)
	}, withEncryptedState)
}

func TestKeys_RemovalWaitsForTheSecondBoot(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		reboot := func() { s.awaitOperation(s.signAction("reboot", "cp-1", ""), clusterstate.OperationCompleted) }
		s.pushKeys(nodeKey, tpmKey)
		s.awaitStatus("cp-1", "^RebootRequired: a config change is staged")
		reboot()
		s.awaitStatus("cp-1", "^RebootRequired: cp-1 needs another reboot")
		s.pushKeys(tpmKey)
		s.awaitStatus("cp-1", "^ChangeRefused: .*run 'ichor node reboot cp-1 --cluster prod'")
		for range 3 {
			reboot()
			s.sleep(2 * time.Minute)
		}
		s.requireSuccess()
		s.requireSlots(1)
	}, withEncryptedState, manualReboots)
}

func TestKeys_RollbackRestoresThem(t *testing.T) {
	t.Parallel()
	for name, keys := range map[string]string{"removed": tpmKey, "added": nodeKey + ", " + tpmKey + ", " + kmsKey} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 0, func(s *scenario) {
				s.commit("machine: {kubelet: {extraArgs: {" + model.FlagStopsKubelet + ": x}}, systemDiskEncryption: {state: {provider: luks2, keys: [" + keys + "]}}}")
				s.awaitStatus("cp-1", "was rolled back")
				s.commit("")
				s.requireSuccess()
				s.requireSlots(0, 1)
			}, func(s *scenario) { s.cluster.stateKeys = []string{nodeKey, tpmKey} })
		})
	}
}

func TestKeys_LostStatePermitsNoRemoval(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.pushKeys(kmsKey, deadKey)
		s.awaitStatus("cp-1", "^RebootRequired: a config change is staged")
		s.locked(s.machine("cp-1").PowerCycle)
		s.sleep(10 * time.Minute)
		s.loseState()
		s.sleep(10 * time.Minute)
		s.pushKeys(deadKey)
		s.awaitStatus("cp-1", "^ChangeRefused: .*slot 2 is proven only by another boot")
	}, manualReboots, func(s *scenario) { s.cluster.stateKeys, s.unreported = []string{kmsKey}, true })
}

func TestKeys_ChangeThatWasNeverAppliedRebootsNothing(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.freezeFor(2 * time.Hour)
		s.pushKeys(nodeKey, tpmKey)
		s.sleep(5 * time.Minute)
		s.awaitOperation(s.signRotation(s.cluster, secretbundle.AuthorityTalos), clusterstate.OperationCompleted)
		s.pushKeys(nodeKey)
		s.sleep(3 * time.Hour)
		require.Empty(s.t, s.calls("reboot"))
	}, withEncryptedState)
}

func TestKeys_AgentKilledAtEveryWrite(t *testing.T) {
	t.Parallel()
	atEachPoint(t, "adding a disk key", 5, func(t *testing.T, n int) (reached bool) {
		play(t, 1, 0, func(s *scenario) {
			agent, writes := s.hosts[0].process, 0
			s.forbidStops(func(*clusterstate.State) {
				if writes++; writes == n {
					reached = true
					agent.after(1, agent.kill)
				}
			})
			s.pushKeys(nodeKey, tpmKey)
			s.requireSuccess()
			s.requireSlots(0, 1)
			require.Len(s.t, s.calls("reboot"), 2)
		}, withEncryptedState)
		return reached
	})
}
