package soak

import (
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/model"
)

// change is all that has happened to a cluster since its last successful commit.
type change struct {
	// baseline is empty until a commit has succeeded.
	baseline model.Baseline
	// accepted is the damage that there was when a user accepted a hold.
	accepted []model.Casualty
	// from is the last successful commit before it, and commit the one that the agent applies.
	from, commit string
	succeeded    bool
	// ready is whether the state that was stored at written is Ready.
	ready           bool
	written, readAt time.Time
}

// followChange takes a baseline when an agent moves on from a successful commit. No call precedes that write.
func (o *monitor) followChange(c *cluster, s *clusterstate.State) {
	if s.Revision.Applied != c.change.commit {
		o.checkDamage(c)
		if c.change.succeeded {
			c.change = change{baseline: c.Baseline(), from: c.change.commit}
		}
		c.change.commit = s.Revision.Applied
	}
	c.change.ready = readout.Of(s.Ready).Status
	c.change.written = time.Now()
}

// sampleDamage looks for a success after each write of a Ready state, and once a minute. Reading a status is expensive.
func (o *monitor) sampleDamage(c *cluster) {
	justReady := c.change.ready && time.Since(c.change.written) <= 2*time.Second
	if justReady || time.Since(c.change.readAt) >= steady {
		o.checkDamage(c)
	}
}

// checkDamage enforces that no commit succeeds while its change keeps a previously ready workload down,
// unless a user has accepted that. The model knows the cause of each failure, so no other fault excuses one.
func (o *monitor) checkDamage(c *cluster) {
	hasPods := c.Plugins || len(c.Workloads) > 0
	if !hasPods || c.change.commit == "" || c.change.succeeded {
		return
	}
	c.change.readAt = time.Now()
	status, err := o.w.statusOf(c)
	if err != nil || status.OutcomeOf(c.change.commit).Result != clusterstate.ResultSuccess {
		return
	}
	c.change.succeeded = true
	for _, d := range c.DamageSince(c.change.baseline) {
		if namesVanishedPods(status.OutcomeOf(c.change.commit).Message, d) || slices.Contains(c.change.accepted, d) {
			continue
		}
		if !userAccepts(d, o.w.treeOf(c.change.from), o.w.treeOf(c.change.commit)) {
			o.violate(ruleFalseSuccess, "false success: commit %.16s keeps %s down on %s/%s, by %s", c.change.commit, d.Name, c.Name, d.Machine.Name, d.Cause)
			return
		}
	}
}

// namesVanishedPods reports whether an outcome admits that the workload's failing pods were removed. No finite
// watch sees the next ones fail, if they first work for a while.
func namesVanishedPods(outcome string, d model.Casualty) bool {
	return d.Cause == model.SettingFailsLate && strings.Contains(outcome, d.Name+" failed on ")
}

func (w *World) treeOf(commit string) fs.FS { return w.git.Log(commit)[0].Tree }

var (
	checkOff     = regexp.MustCompile(`workloads: \{[^}]*enabled: false`)
	ignoredNames = regexp.MustCompile(`workloads: \{[^}]*ignore: \[([^\]]*)`)
)

// userAccepts reports whether Git accepts the damage. It reads the text of the files, without the product's parser.
func userAccepts(d model.Casualty, before, now fs.FS) bool {
	folder := "clusters/" + d.Machine.Cluster.Name
	spec := textOf(now, folder+"/cluster.yaml")
	if checkOff.MatchString(spec) || ignores(spec, d.Name) {
		return true
	}
	operations, _ := fs.Glob(now, "operations/*.yaml") // The pattern is valid.
	return slices.ContainsFunc(operations, func(name string) bool {
		text := textOf(now, name)
		return textOf(before, name) == "" && strings.Contains(text, "skipGates: true") && strings.Contains(text, d.Machine.UUID)
	})
}

func ignores(spec, name string) bool {
	list := ignoredNames.FindStringSubmatch(spec)
	return list != nil && slices.ContainsFunc(strings.Split(list[1], ","), func(pattern string) bool {
		matches, err := path.Match(strings.Trim(pattern, ` '"`), name)
		return err == nil && matches
	})
}

// textOf returns the content of a file, or "" if there is none.
func textOf(tree fs.FS, name string) string {
	data, _ := fs.ReadFile(tree, name)
	return string(data)
}
