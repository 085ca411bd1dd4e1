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

	"ichor.maesh.dev/reconcile/report/status"
)

// These types are the status as a stranger's program would declare it.
type (
	jsonStatus struct {
		Verdict struct {
			Status, Reason, Message string
			NeedsPerson             bool
		}
		Health   struct{ Status string }
		Sync     struct{ Result string }
		Problems []jsonProblem
		WaitsOn  *jsonProblem
	}
	jsonProblem struct {
		ID, Reason, Cause, FollowsFrom string
		Remedies                       []jsonRemedy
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

func (s jsonStatus) allIsWell() bool {
	return s.Health.Status == "Healthy" && s.Sync.Result == "success" && len(s.Problems) == 0
}

// reader is a person who does only what the remedies in the JSON say.
type reader struct {
	*scenario
	// agrees matches the conditions that hold.
	agrees string
	// able are the edits and physical actions that are possible, by the start of their text.
	able map[string]func()
	// revert changes the files as 'git revert' does with these commits.
	revert func(commits []string) error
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
	commit()
	bad := fmt.Sprintf("%.12s", r.w.git.Tip())
	r.revert = func(commits []string) error {
		if commits[len(commits)-1] != bad {
			return fmt.Errorf("the mistake is commit %s", bad)
		}
		r.locked(func() { *r.cluster, r.fleet.bad = cluster, files })
		return nil
	}
}

// look returns the status once the agent, or a run, has done all that it can.
func (r *reader) look() (current jsonStatus, text string) {
	var c *status.ClusterStatus
	if r.noAgent {
		c = r.apply(nil)
	} else {
		r.sleep(6 * time.Minute)
		c = r.read()
	}
	return r.decode(c)
}

func (r *reader) decode(c *status.ClusterStatus) (status jsonStatus, text string) {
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
		if status.allIsWell() {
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
			require.NoError(r.t, r.follow(p.Remedies[n]))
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
