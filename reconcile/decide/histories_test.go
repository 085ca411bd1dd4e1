package decide_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/decide"
	"ichor.maesh.dev/reconcile/engine/converge"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/decidetest"
	"ichor.maesh.dev/test/support/statetest"
)

var histories = flag.Int("histories", 200, "how many random histories the search tries")

// TestRandomHistoriesKeepTheInvariants drives decisions through random histories: machines lose power, lose their data, can't be read,
// agents die before or after a call, writers change, Git approves and withdraws. Whatever happens: a cluster is bootstrapped
// at most once, unless the only bootstrap provably had no effect; no act of Ichor takes etcd below its quorum; nothing is sent to a
// machine that couldn't be read, isn't approved, or is another one.
func TestRandomHistoriesKeepTheInvariants(t *testing.T) {
	for seed := range *histories {
		if !t.Run(fmt.Sprintf("history %d", seed), func(t *testing.T) { searchOne(t, uint64(seed)) }) {
			return
		}
	}
}

func searchOne(t *testing.T, seed uint64) {
	random := rand.New(rand.NewPCG(seed, 7))
	m := decidetest.NewScripted(1+random.IntN(4), random.IntN(3))
	counts := []int{1, 3, 5}
	d := decidetest.NewDrive(m, counts[random.IntN(3)])
	s := &search{t: t, random: random, model: m, drive: d}
	for range 150 {
		s.happen()
		s.pass()
		m.Advance([]time.Duration{time.Second, 2 * time.Second, 20 * time.Second, 6 * time.Minute}[random.IntN(4)])
	}
	s.heal()
}

type search struct {
	t      *testing.T
	random *rand.Rand
	model  *decidetest.Scripted
	drive  *decidetest.Drive
	events []string
}

func (s *search) note(format string, args ...any) {
	event := fmt.Sprintf(format, args...)
	if len(s.events) == 0 || s.events[len(s.events)-1] != event {
		s.events = append(s.events, event)
	}
}

// happen lets at most one thing go wrong.
func (s *search) happen() {
	names := s.model.Names()
	node := s.model.Nodes[names[s.random.IntN(len(names))]]
	machine := s.drive.Cluster.Machine(node.Name)
	switch s.random.IntN(24) {
	case 0:
		node.Powered = false
		s.note("%s loses power", node.Name)
	case 1, 2, 3:
		if !node.Powered {
			node.PowerCycle()
			s.note("%s has power again", node.Name)
		}
	case 4:
		node.PowerCycle()
		s.note("%s is power-cycled", node.Name)
	case 5:
		node.DataUnreadable = !node.DataUnreadable
		s.note("%s can be read: %t", node.Name, !node.DataUnreadable)
	case 6:
		if node.Etcd == nil && node.Stage != "maintenance" {
			node.Service = "Failed"
			s.note("%s's etcd service fails", node.Name)
		}
	case 7:
		s.takeOver()
	case 8:
		if machine != nil && machine.Spec.Approved && s.random.IntN(3) == 0 {
			machine.Spec.Approved = false
			s.note("%s is unapproved", node.Name)
		} else if machine != nil {
			machine.Spec.Approved = true
		}
	case 9:
		s.drive.Wanted = fmt.Sprintf("config-%d", s.random.IntN(5))
	case 11:
		s.loseBootstrap(node)
	case 10:
		s.drive.Cluster.Object.Spec.ControlPlane.Count = []int{1, 3, 5}[s.random.IntN(3)]
	}
}

// loseBootstrap cuts a machine's power between its answer to the bootstrap and its first write.
func (s *search) loseBootstrap(node *model.Machine) {
	intent := s.drive.State.LoneIntent()
	if intent == nil || intent.Action != string(core.ActBootstrap) || intent.Machine != node.Name || node.Etcd == nil || len(node.Etcd.Members) > 1 {
		return
	}
	node.Etcd, node.Member, s.model.Etcds = nil, 0, nil
	node.BootUp()
	s.note("%s loses the etcd that it was about to write", node.Name)
}

// takeOver lets a new writer find the state, its predecessor's last outcome perhaps not written.
func (s *search) takeOver() {
	s.drive.State = core.CloneState(s.drive.State)
	s.drive.State.Writer.Epoch++
	s.drive.State.Writer.Since = core.Stamp(s.model.Now)
	if s.drive.State.LoneIntent() != nil && s.random.IntN(2) == 0 {
		s.drive.State.LoneIntent().Outcome = ""
	}
	s.note("a new writer takes over")
}

// pass makes one pass as an agent would, dying before or after the call now and then.
func (s *search) pass() {
	d, m := s.drive, s.model
	in := d.Input()
	before := core.CloneState(in.State)
	plan := decide.Decide(in)
	require.Equal(s.t, before, core.CloneState(in.State), "a decision changes nothing of its input")
	require.True(s.t, core.SameState(plan.Next, decide.Decide(in).Next), "equal inputs give equal plans")
	d.State = plan.Next
	if len(plan.Actions) == 0 {
		return
	}
	a := plan.Actions[0]
	s.allowed(a, in)
	if err := d.Check(a, in); err != nil {
		s.note("refused: %v", err)
		return
	}
	next := core.CloneState(d.State)
	intent := a.Intent()
	intent.Writer, intent.At = next.Writer, core.Stamp(m.Now)
	converge.RecordIntent(next, a, intent)
	d.State = next
	s.note("%s", a)
	if s.random.IntN(6) == 0 {
		s.takeOver()
		return // it died before the call
	}
	quorate := len(m.Etcds) == 1 && m.Etcds[0].Quorum(m.Cluster)
	outcome, _ := m.Apply(a)
	s.sane()
	require.True(s.t, !quorate || m.Etcds[0].Quorum(m.Cluster), "%s takes etcd's quorum: %v", a, s.events)
	if s.random.IntN(6) == 0 {
		s.takeOver() // it died after the call and before the outcome
		return
	}
	d.State.LoneIntent().Outcome = outcome
}

// allowed holds an action against what was to be seen.
func (s *search) allowed(a core.Action, in core.Input) {
	machine := s.drive.Cluster.Machine(a.Machine)
	require.NotNil(s.t, machine, "%s: %v", a, s.events)
	require.True(s.t, machine.Spec.Approved, "%s goes to a machine that isn't approved: %v", a, s.events)
	carrier := in.Seen[core.Recipient(a)]
	require.NotEqual(s.t, talos.ModeUnknown, carrier.Mode, "%s goes to a machine that doesn't answer: %v", a, s.events)
	require.Equal(s.t, s.model.Nodes[core.Recipient(a)].UUID, a.UUID, "%s: %v", a, s.events)
	target := in.Seen[a.Machine]
	switch a.Kind {
	case core.ActBootstrap:
		for _, m := range s.drive.Cluster.Machines {
			seen := in.Seen[m.Metadata.Name]
			require.NotEqual(s.t, fact.Yes, seen.Etcd.Data, "%s beside the data of %s: %v", a, m.Metadata.Name, s.events)
		}
		require.Equal(s.t, fact.No, target.Etcd.Data, "%s where the data isn't known to be absent: %v", a, s.events)
	case core.ActReset:
		require.Equal(s.t, fact.Yes, target.Etcd.Data, "%s wipes what isn't known: %v", a, s.events)
		for _, e := range s.model.Etcds {
			for _, member := range e.Members {
				if s.model.Nodes[a.Machine].Etcd == e && member.ID == s.model.Nodes[a.Machine].Member {
					require.True(s.t, member.Learner, "%s wipes a voter: %v", a, s.events)
				}
			}
		}
	case core.ActReboot:
		require.Equal(s.t, fact.No, target.Etcd.Data, "%s: %v", a, s.events)
	}
}

// sane holds the world against what must never be.
func (s *search) sane() {
	require.LessOrEqual(s.t, len(s.model.Etcds), 1, "two etcd clusters: %v", s.events)
}

// heal lets everything work again and asks for what every history must come to: no intent that stands for ever, and where the
// cluster was bootstrapped, one etcd in which every wanted control plane is.
func (s *search) heal() {
	for _, node := range s.model.Machines {
		if !node.Powered {
			node.PowerCycle()
		}
		node.DataUnreadable = false
	}
	later := s.model.Now.Add(time.Hour)
	for _, m := range s.drive.Cluster.Machines {
		m.Spec.Approved = true
		m.Spec.ApprovalDecision = &schema.ApprovalDecision{At: later}
		later = later.Add(time.Minute)
	}
	s.drive.Cluster.Object.Spec.ControlPlane.Count = 5
	// A rollout that stopped goes on when Git changes, and a machine that dropped a mending call is power-cycled by hand.
	s.drive.Wanted = "config-last"
	for n := range 400 {
		s.pass()
		if n%100 == 99 {
			s.drive.Wanted = fmt.Sprintf("config-last-%d", n)
		}
		if n%60 == 59 {
			for _, node := range s.model.Machines {
				node.PowerCycle()
				s.model.Advance(2 * time.Second)
			}
			if r := statetest.Alone(s.drive.State).Rollout; r != nil && r.Stopped != diag.None {
				s.drive.Wanted = fmt.Sprintf("config-last-%d", n)
			}
		}
		s.model.Advance(30 * time.Second)
		if readout.Of(s.drive.State.Ready).Status {
			break
		}
	}
	s.sane()
	require.True(s.t, readout.Of(s.drive.State.Ready).Status, "%+v\n%s", readout.Of(s.drive.State.Ready), strings.Join(s.events[max(0, len(s.events)-40):], "\n"))
}
