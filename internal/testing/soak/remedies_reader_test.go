package soak

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/statefile"
)

// These types are the status as a stranger's program would declare it.
type (
	jsonStatus struct {
		Health   struct{ Status string }
		Sync     struct{ Result string }
		Problems []jsonProblem
		WaitsOn  *jsonProblem
	}
	jsonProblem struct {
		Reason, Cause, FollowsFrom string
		Remedies                   []jsonRemedy
	}
	jsonRemedy struct {
		When, Awaits string
		Steps        []jsonStep
	}
	jsonStep struct {
		Kind, Text string
		Command    []string
	}
)

// reader is a person who does only what the remedies in the JSON say.
type reader struct {
	*scenario
	// agrees matches the conditions that hold.
	agrees string
	// able are the edits and physical actions that are possible, by the start of their text.
	able map[string]func()
	// undo takes back the files of badCommit.
	badCommit string
	undo      func()
	// keepsCommit is set if the commit is right, so that the reader reverts nothing.
	keepsCommit bool
	// unsent is set from a change of the files until a step delivers it.
	unsent bool
	// reasons are those whose remedies were followed.
	reasons []string
}

// mistake makes a commit that the reader can revert.
func (r *reader) mistake(commit func()) {
	cluster, files := *r.cluster, maps.Clone(r.fleet.bad)
	r.undo = func() { *r.cluster, r.fleet.bad = cluster, files }
	commit()
	r.badCommit = r.w.git.Tip()
}

// look returns the status once the agent, or a run, has done all that it can.
func (r *reader) look() (status jsonStatus, text string) {
	var c *reconcile.ClusterStatus
	if r.noAgent {
		c = r.apply(nil)
	} else {
		r.sleep(6 * time.Minute)
		c = r.read()
	}
	data, err := json.Marshal(c)
	require.NoError(r.t, err)
	require.NoError(r.t, json.Unmarshal(data, &status))
	return status, fmt.Sprintf("%+v; waits on %+v; %s", status, status.WaitsOn, c.Message)
}

// repair follows remedies until nothing is wrong.
func (r *reader) repair() {
	for range 14 {
		status, text := r.look()
		r.t.Log("status:", text)
		if status.Health.Status == "Healthy" && status.Sync.Result == "success" && len(status.Problems) == 0 {
			return
		}
		if status.WaitsOn != nil {
			status.Problems = append(status.Problems, *status.WaitsOn)
		}
		if !r.followFirst(status.Problems) && r.noAgent {
			r.sleep(6 * time.Minute)
		}
	}
	require.Fail(r.t, "the remedies do not make the cluster healthy")
}

func (r *reader) followFirst(problems []jsonProblem) bool {
	for _, p := range problems {
		require.NotRegexp(r.t, `'(ichor|talosctl|kubectl|git) |; (revert|run|repair|correct|check) `, p.Cause)
		require.NotEmpty(r.t, p.Remedies, p.Reason)
	}
	for _, p := range problems {
		if n := slices.IndexFunc(p.Remedies, r.canFollow); n >= 0 && p.FollowsFrom == "" {
			r.reasons = append(r.reasons, p.Reason)
			for _, step := range p.Remedies[n].Steps {
				r.take(step)
			}
			require.False(r.t, r.unsent, "the remedy does not deliver its change")
			return true
		}
	}
	return false
}

func (r *reader) canFollow(x jsonRemedy) bool {
	if x.Awaits != "" || !regexp.MustCompile("^(|"+r.agrees+")$").MatchString(x.When) {
		return false
	}
	if r.keepsCommit && slices.ContainsFunc(x.Steps, func(step jsonStep) bool { return slices.Contains(step.Command, "revert") }) {
		return false
	}
	return !slices.ContainsFunc(x.Steps, func(step jsonStep) bool { return step.Kind != "command" && r.byHand(step) == nil })
}

func (r *reader) byHand(step jsonStep) func() {
	for start, do := range r.able {
		if strings.HasPrefix(step.Text, start) {
			return do
		}
	}
	return nil
}

func (r *reader) take(step jsonStep) {
	r.t.Log("step:", step)
	if step.Kind != "command" {
		r.byHand(step)()
		r.unsent = r.unsent || step.Kind == "edit"
		r.sleep(3 * time.Minute)
		return
	}
	switch words := step.Command; words[0] + " " + words[1] {
	case "git revert":
		require.Equal(r.t, fmt.Sprintf("%.12s", r.badCommit), words[len(words)-1])
		r.locked(r.undo)
		r.unsent = true
	case "git push":
		require.False(r.t, r.noAgent)
		r.deliver()
		r.sleep(time.Minute)
	case "ichor apply":
		require.True(r.t, r.noAgent)
		r.deliver()
		started := time.Now()
		r.apply(nil)
		require.Less(r.t, time.Since(started), 15*time.Minute, "the run waits for the next step of its own remedy")
	case "ichor approve":
		r.approveNow(r.machine(words[2]))
	case "kubectl uncordon":
		r.setCordon(words[2], false, "")
	case "ichor status":
	default:
		r.signAsPrinted(strings.Join(words, " "))
	}
}

func (r *reader) deliver() {
	if r.unsent {
		r.push("a remedy")
	}
	r.unsent = false
}

func (r *reader) signAsPrinted(command string) {
	command, follows := strings.CutSuffix(command, " --follow")
	require.Equal(r.t, r.noAgent, follows, command)
	name := r.typed(command)
	switch {
	case !follows:
		r.awaitOperation(name, statefile.OperationCompleted)
	case strings.HasPrefix(command, "ichor node retry "):
		r.apply(nil) // Its question covers the whole change.
		require.Equal(r.t, statefile.OperationCompleted, r.operationNamed(name).Phase)
	default:
		r.runOwn(name)
	}
}
