package plan

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/reconcile/engine/converge"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/forecast"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/machineconfig/installdisk"
	"ichor.maesh.dev/talos/render"
)

// maxAlike is how many consecutive machines or waves with the same steps get a line each.
const maxAlike = 3

// Machines take these steps at the same time without being a wave.
const (
	firstInstall       = "install Talos on "
	firstConfigOnImage = "apply the first config to the Talos on its disk"
	configAgain        = "apply its config again, and keep its data"
)

func isFirstConfig(steps string) bool {
	return strings.HasPrefix(steps, firstInstall) || steps == firstConfigOnImage || steps == configAgain
}

// installTarget names the disk of a first install.
func installTarget(view core.ConfigView) string {
	disk := cmp.Or(view.DiskText, "its disk")
	if view.DiskOutcome == installdisk.Erases {
		return disk + " (ERASES its data)"
	}
	return disk
}

func firstConfigSentence(machine string, seen core.Seen) string {
	if seen.Config.DiskOutcome == installdisk.ReusesData {
		return machine + " gets its config again, and keeps its data"
	}
	if seen.Preinstalled == fact.Yes {
		return machine + " gets its first config, and keeps the Talos on its disk"
	}
	return fmt.Sprintf("%s gets its first config, installs Talos on %s and boots from it", machine, installTarget(seen.Config))
}

// briefOf returns Step.brief. A step that it does not know keeps its sentence.
func briefOf(s forecast.Step, in core.Input, sentence string) string {
	a := s.Action
	if a == nil {
		return map[forecast.Event]string{forecast.EventJoin: "join etcd", forecast.EventSnapshot: sentence}[s.Event]
	}
	if s.Refused != "" {
		return fmt.Sprintf("%s (REFUSED: %s)", a.Kind, s.Refused)
	}
	reboot := "reboot"
	if s.PointOfNoReturn {
		reboot += " (etcd's POINT OF NO RETURN)"
	}
	seen := in.Seen[s.Machine]
	version := cmp.Or(imagename.ReleaseOf(a.Image), seen.Config.Installer.Version)
	install := "install Talos " + version
	if version == seen.TalosVersion {
		install = "install another image of Talos " + version
	}
	switch a.Kind {
	case core.ActCordon, core.ActUncordon, core.ActForfeit, core.ActRestartService, core.ActReleaseLease:
		return ""
	case core.ActFirstConfig:
		if seen.Config.DiskOutcome == installdisk.ReusesData {
			return configAgain
		}
		if seen.Preinstalled == fact.Yes {
			return firstConfigOnImage
		}
		return firstInstall + installTarget(seen.Config) + " with the first config"
	case core.ActTry:
		if seen.Config.RestartsEtcd {
			return "apply the config in try mode, restart etcd"
		}
		return "apply the config in try mode"
	case core.ActConfirm:
		if seen.Config.Active != a.Digest {
			return ""
		}
		return "keep the running config, also after a reboot"
	case core.ActStage:
		if !converge.Unstages(*a) {
			return "stage the config"
		}
	case core.ActUpdateNode:
		return "update labels and taints"
	case core.ActEvict:
		return "drain"
	case core.ActInstall:
		return install
	case core.ActLegacyUpgrade:
		return install + ", " + reboot
	case core.ActReboot:
		return reboot
	case core.ActReset:
		return "WIPE EPHEMERAL, reboot"
	case core.ActBootstrap:
		return "bootstrap etcd"
	case core.ActSetImage:
		return briefImages(*a)
	default:
	}
	return strings.TrimPrefix(sentence, s.Machine+" ") // The line starts with the machine's name.
}

func briefImages(a core.Action) string {
	if a.Component == render.Talos {
		return ""
	}
	var releases, moves []string
	components := map[string][]string{}
	for c, image := range core.ImagesOf(a) {
		release := imagename.ReleaseOf(image)
		if components[release] = append(components[release], strings.TrimPrefix(string(c), "kube-")); len(components[release]) == 1 {
			releases = append(releases, release)
		}
	}
	for _, release := range releases {
		names := components[release]
		if len(names) == len(core.KubernetesComponents) {
			names = []string{"Kubernetes"}
		}
		moves = append(moves, plural.Join(names, "and")+" to "+release)
	}
	return "upgrade " + strings.Join(moves, ", and ")
}

// turn is the steps of one machine or wave. A step of the cluster is a turn without machines.
type turn struct {
	machines []string
	steps    map[string][]string
	// durations has the estimate for each machine's steps.
	durations   map[string]time.Duration
	wave        bool
	firstConfig bool
}

func (c *Cluster) turns() (turns []turn) {
	waves := slices.Clone(c.Waves)
	for _, s := range c.Steps {
		inWave := s.Action != string(core.ActUpdateNode) && s.Action != string(core.ActFirstConfig)
		has := func(machines []string) bool { return slices.Contains(machines, s.Machine) }
		at := len(turns) - 1
		// A wave can still run when the next one has started.
		for inWave && at > 0 && turns[at].wave && !has(turns[at].machines) && (len(waves) == 0 || !has(waves[0])) && turns[at-1].wave {
			at--
		}
		if at < 0 || !has(turns[at].machines) {
			next := turn{steps: map[string][]string{}, durations: map[string]time.Duration{}, firstConfig: s.Action == string(core.ActFirstConfig)}
			if n := slices.IndexFunc(waves, has); n >= 0 && inWave {
				next.machines, next.wave = waves[n], true
				waves = slices.Delete(waves, n, n+1)
			} else if s.Machine != "" {
				next.machines = []string{s.Machine}
			}
			at, turns = len(turns), append(turns, next)
		}
		turns[at].durations[s.Machine] += s.duration
		if s.brief != "" || s.Machine == "" {
			turns[at].steps[s.Machine] = append(turns[at].steps[s.Machine], cmp.Or(s.brief, s.Sentence))
		}
	}
	return turns
}

// briefSteps returns a line for each machine or wave, and one for a longer run of alike ones.
func (c *Cluster) briefSteps() (lines []string) {
	type part struct {
		machines []string
		steps    string
	}
	var parts []part
	for _, t := range c.turns() {
		first := len(parts)
		for _, name := range append(slices.Clip(t.machines), "") {
			steps := strings.Join(t.steps[name], ", ")
			switch n := slices.IndexFunc(parts[first:], func(p part) bool { return p.steps == steps }); {
			case steps == "":
			case name == "":
				parts = append(parts, part{nil, steps})
			case n >= 0:
				parts[first+n].machines = append(parts[first+n].machines, name)
			default:
				parts = append(parts, part{[]string{name}, steps})
			}
		}
	}
	roles := map[string]string{}
	for _, m := range c.Machines {
		roles[m.Name] = m.Role
	}
	follows := func(first, p part) bool {
		if p.steps != first.steps || p.machines == nil {
			return false
		}
		if isFirstConfig(p.steps) {
			return true // First configs go to machines of both roles together.
		}
		// Control planes never go in waves, so they do not share a line with workers.
		return roles[p.machines[0]] == roles[first.machines[0]]
	}
	for len(parts) > 0 {
		alike, largest := 0, 0
		var machines []string
		for ; alike < len(parts) && follows(parts[0], parts[alike]); alike++ {
			machines, largest = append(machines, parts[alike].machines...), max(largest, len(parts[alike].machines))
		}
		switch first := parts[0]; {
		case isFirstConfig(first.steps):
			lines = append(lines, nameAll(machines)+": "+first.steps)
		case alike > maxAlike && largest > 1:
			lines = append(lines, fmt.Sprintf("%s, in %d waves of up to %d: %s", nameAll(machines), alike, largest, first.steps))
		case alike > maxAlike:
			lines = append(lines, fmt.Sprintf("%s, one after another: %s", nameAll(machines), first.steps))
		case len(first.machines) > 1:
			lines, alike = append(lines, fmt.Sprintf("%s, together: %s", nameAll(first.machines), first.steps)), 1
		default:
			lines, alike = append(lines, strings.Join(append(first.machines, first.steps), ": ")), 1
		}
		parts = parts[alike:]
	}
	return lines
}

// briefLines is lines without the waves, and without the reboots that the steps show and that cost nothing more.
func (c *Cluster) briefLines() (lines []string) {
	var waiting sharedTexts
	for _, r := range c.Reboots {
		switch {
		case r.When == "waiting":
			waiting.add(r.Machine, r.Message)
		case r.Message != "" && len(c.Etcd.Members) < 3 || strings.Contains(r.Message, "refused"):
			lines = append(lines, fmt.Sprintf("reboot of %s: %s", r.Machine, r.Message))
		}
	}
	for _, group := range waiting.groups {
		lines = append(lines, fmt.Sprintf("reboot of %s: %s", nameAll(group.machines), group))
	}
	return append(slices.Compact(lines), c.otherLines(false)...)
}

var numbered = regexp.MustCompile(`^(.*?)(\d{1,9})$`)

// nameAll names every machine. Four or more consecutive numbers become a range, such as "w-1 to w-100".
func nameAll(machines []string) string {
	type entry struct {
		name, prefix string
		number       int
	}
	var entries []entry
	for _, name := range machines {
		e := entry{name, name, -2}
		if match := numbered.FindStringSubmatch(name); match != nil {
			e.prefix = match[1]
			e.number, _ = strconv.Atoi(match[2]) // It has at most nine digits.
		}
		entries = append(entries, e)
	}
	slices.SortStableFunc(entries, func(a, b entry) int { return cmp.Or(cmp.Compare(a.prefix, b.prefix), cmp.Compare(a.number, b.number)) })
	var names []string
	for len(entries) > 0 {
		run := 1
		for run < len(entries) && entries[run].prefix == entries[0].prefix && entries[run].number == entries[0].number+run {
			run++
		}
		if run > maxAlike {
			names, entries = append(names, entries[0].name+" to "+entries[run-1].name), entries[run:]
		} else {
			names, entries = append(names, entries[0].name), entries[1:]
		}
	}
	if len(names) == len(machines) {
		names = machines // Without a range, they keep their order.
	}
	return strings.Join(names, ", ")
}
