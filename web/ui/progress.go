package ui

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"time"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/reconcile/report/status"
)

// progress is a restore, a rollout, an upgrade or a CA rotation. It has no bar if Total is 0.
type progress struct {
	Title, URL, Detail, Stopped string
	// Waits is what the current step waits for, with its limit.
	Waits       string
	Done, Total int
	Unit        string
}

func progressOf(c *status.ClusterStatus, now time.Time) (all []progress) {
	if op := activeRestore(c); op != nil {
		all = append(all, restoreProgress(c, op))
	}
	if c.Upgrade != nil {
		all = append(all, upgradeProgress(c, now))
	}
	if r := c.Rotation; r != nil {
		p := progress{Title: capitalize(r.Authority) + " CA rotation", Detail: stepName(r.Phase), Done: r.Done, Total: countMachines(c).Total, Unit: "machines"}
		if r.Machine != "" {
			p.Detail += " on " + r.Machine
		}
		all = append(all, p)
	}
	if c.Rollout != nil {
		all = append(all, rolloutProgress(c, now))
	}
	return all
}

func upgradeProgress(c *status.ClusterStatus, now time.Time) progress {
	u := c.Upgrade
	p := progress{Title: cmp.Or(u.Stage, "Cluster") + " upgrade", Done: u.Done, Total: u.Done + u.Left, Unit: "machines",
		Stopped: unlessExplained(c, u.Stopped, u.Machine), Waits: describeStep(c, u.Machine, now)}
	if u.Stage == "Kubernetes" {
		p.Unit = "components"
	}
	switch {
	case u.Machine != "":
		p.Detail = fmt.Sprintf("%s to %s", cmp.Or(plural.List(c.InFlight, 10), u.Machine), u.Target)
	case u.Reason == "":
		p.Detail = "Waiting to continue"
	}
	if p.Stopped == "" && u.Reason != "" && u.Reason != "Upgrading" {
		p.Stopped = inWords(u.Reason)
	}
	return p
}

func rolloutProgress(c *status.ClusterStatus, now time.Time) progress {
	r := c.Rollout
	if r.Stopped != "" {
		return progress{Title: "Config rollout", Detail: "stopped at " + r.Machine, Stopped: unlessExplained(c, r.Stopped, r.Machine)}
	}
	// The status does not say which of the Ready machines this change has concerned.
	p := progress{Title: "Config rollout", Detail: cmp.Or(plural.List(c.InFlight, 10), r.Machine), Waits: describeStep(c, r.Machine, now),
		Total: countMachines(c).Total, Unit: "machines match Git"}
	p.Done += xslices.Count(c.Machines, func(m status.MachineStatus) bool { return m.Ready && m.Name != r.Machine })
	return p
}

// describeStep returns what happens on a machine and when that times out, or "".
func describeStep(c *status.ClusterStatus, machine string, now time.Time) string {
	for _, m := range c.Machines {
		if m.Name != machine || m.Work.Step == "" {
			continue
		}
		text := m.Name + ": " + m.Work.Step
		if left := c.MachineDeadline(m).Sub(now).Truncate(time.Second); left > 0 {
			text += fmt.Sprintf(" (times out in %s)", left)
		}
		return text
	}
	return ""
}

var finalLimit = regexp.MustCompile(`within [0-9][0-9hms]*$`)

// countDown replaces the limit at the end of a machine's message with the time that its step has left.
func countDown(message string, deadline, now time.Time) string {
	if deadline.IsZero() {
		return message
	}
	return finalLimit.ReplaceAllString(message, "within "+max(deadline.Sub(now), 0).Truncate(time.Second).String())
}

// callNames has the calls whose stored names are not plain words.
var callNames = map[string]string{
	"first-config": "the first config", "config-try": "the new config", "config-confirm": "the confirmation of the config",
	"config-stage": "the config for the next boot", "bootstrap": "etcd to start", "remove-member": "the removal of the etcd member",
	"reset-ephemeral": "the wipe", "reset-machine": "the reset", "wipe-disks": "the wipe of the disks", "restart-service": "the restart of a service",
	"defragment": "the defragmentation", "forfeit-leadership": "the handover of etcd's leadership", "disarm-alarms": "the end of etcd's alarms",
	"delete-node": "the deletion of the Node", "install": "the installer", "legacy-upgrade": "the Talos upgrade", "set-image": "the new version",
	"try-cas": "the new CAs", "set-cas": "the new CAs",
}

func describeCall(action string) string {
	return cmp.Or(callNames[action], "the "+strings.ReplaceAll(action, "-", " "))
}
