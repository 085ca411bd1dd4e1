package soak

import (
	"fmt"
	"slices"
	"strings"
)

// edits are the lines of the fleet's files that the user of a day changes. Each is in a place of its own, so
// a revert conflicts only with a later edit of the same one.
type edits struct {
	// attempt is that of the task's change, or 0 without it.
	attempt int
	// talos and kubernetes are the patch releases that the user declares after the revert of an upgrade.
	talos, kubernetes int
	unrelated         bool
	// paused is a machine, or "".
	paused string
}

// editCommit is a commit, with the edits before and after it.
type editCommit struct {
	hash          string
	before, after edits
}

// commitEdit changes the files and pushes them.
func (d *day) commitEdit(subject string, change func(*edits)) {
	change(&d.edits)
	d.writeEdits()
	d.push(subject)
	d.noteCommit()
}

// noteCommit records the edits of the newest commit, if it has any.
func (d *day) noteCommit() {
	var before edits
	if n := len(d.commits); n > 0 {
		before = d.commits[n-1].after
	}
	if before != d.edits {
		d.commits = append(d.commits, editCommit{d.w.git.Tip(), before, d.edits})
	}
}

// writeEdits makes the files match the edits.
func (d *day) writeEdits() {
	c := d.cluster
	d.locked(func() {
		c.harmful = harmful{}
		c.patches = patches{d.edits.talos, d.edits.kubernetes}
		c.schematic = ""
		c.reboot = 0
		c.live = 0
		delete(c.machines, replacement)
	})
	c.paused = d.edits.paused
	if d.edits.unrelated {
		c.live = 2 // This is a sysctl for all machines, and a flag for the API servers.
	}
	switch {
	case d.edits.attempt == 0:
	case d.task.declare == nil:
		c.reboot = 1
	default:
		d.task.declare(d, d.edits.attempt)
	}
}

// revertCommits is 'git revert' with several commits.
func (d *day) revertCommits(hashes []string) error {
	before := d.edits
	for _, hash := range hashes {
		n := slices.IndexFunc(d.commits, func(c editCommit) bool { return strings.HasPrefix(c.hash, hash) })
		if n < 0 {
			return fmt.Errorf("commit %s changes no machine", hash)
		}
		c := d.commits[n]
		clean := revertLine(&d.edits.attempt, c.before.attempt, c.after.attempt) &&
			revertLine(&d.edits.talos, c.before.talos, c.after.talos) &&
			revertLine(&d.edits.kubernetes, c.before.kubernetes, c.after.kubernetes) &&
			revertLine(&d.edits.unrelated, c.before.unrelated, c.after.unrelated) &&
			revertLine(&d.edits.paused, c.before.paused, c.after.paused)
		if !clean {
			return fmt.Errorf("the revert of %s conflicts with a later commit", hash)
		}
	}
	if d.edits == before {
		return fmt.Errorf("%v is reverted already", hashes)
	}
	d.writeEdits()
	return nil
}

// revertNewest is for advice that names no commit. The user takes it for the last one that was more than a pause.
func (d *day) revertNewest() {
	for _, c := range slices.Backward(d.commits) {
		c.before.paused = c.after.paused
		if c.before != c.after {
			c.before.paused = d.edits.paused
			d.edits = c.before
			break
		}
	}
	d.writeEdits()
}

// revertLine undoes the change of one line, and reports whether that was possible without a conflict.
func revertLine[T comparable](line *T, before, after T) bool {
	if before == after || *line == before {
		return true
	}
	if *line != after {
		return false
	}
	*line = before
	return true
}
