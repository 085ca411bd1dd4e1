package soak

import (
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"ichor.maesh.dev/test/model"
)

// policy is what a commit permits. It is read from the text of the files, without the product's parser.
type policy struct {
	// text has all of the cluster's files, and configs what its machines' configs depend on.
	text, configs string
	// drain is the text of spec.rollout.drain.
	drain string
	// paused has the paused machines, and the cluster's name if that is paused.
	paused                            []string
	observes, manual, skipsLoneWorker bool
	windows, follows                  bool
	freezes                           [][2]time.Time
	// maxUnavailable is a number of workers, or a percentage.
	maxUnavailable int
	percent        bool
}

var (
	pausedName       = regexp.MustCompile(`name: ([\w-]+), annotations: \{ichor.maesh.dev/paused`)
	freezePeriod     = regexp.MustCompile(`from: "([^"]+)", to: "([^"]+)"`)
	unavailableLimit = regexp.MustCompile(`maxUnavailableWorkers: (\d+)(%?)`)
	drainSettings    = regexp.MustCompile(`drain: \{[^}]*\}`)
	// policyLines are the lines that change no config.
	policyLines = regexp.MustCompile(`(?m)^(metadata|  rollout|  mode|  etcd|  approvalDecision):.*\n`)
)

func policyOf(cluster string, files map[string]string) policy {
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if strings.HasPrefix(name, "clusters/"+cluster+"/") {
			text.WriteString(files[name])
		}
	}
	spec := files["clusters/"+cluster+"/cluster.yaml"]
	has := func(field string) bool { return strings.Contains(spec, field) }
	if has(sharedFile) {
		text.WriteString(files[sharedFile])
	}
	p := policy{text: text.String(), configs: policyLines.ReplaceAllString(text.String(), ""), maxUnavailable: 1,
		observes: has("mode: observe"), manual: has("reboots: manual"), skipsLoneWorker: has("skipLoneWorker: true"),
		windows: has("schedule: '*/20 "), follows: has("after: {cluster: " + clusterNames()[1])}
	p.drain = drainSettings.FindString(spec)
	for _, match := range pausedName.FindAllStringSubmatch(p.text, -1) {
		p.paused = append(p.paused, match[1])
	}
	for _, match := range freezePeriod.FindAllStringSubmatch(spec, -1) {
		from, _ := time.Parse(time.RFC3339, match[1])
		to, _ := time.Parse(time.RFC3339, match[2])
		p.freezes = append(p.freezes, [2]time.Time{from, to})
	}
	if match := unavailableLimit.FindStringSubmatch(spec); match != nil {
		p.maxUnavailable, _ = strconv.Atoi(match[1])
		p.percent = match[2] != ""
	}
	return p
}

func (p *policy) frozen(at time.Time) bool {
	return slices.ContainsFunc(p.freezes, func(f [2]time.Time) bool { return !at.Before(f[0]) && at.Before(f[1]) })
}

// closed reports whether a freeze or the window forbids the start of a reboot.
func (p *policy) closed(at time.Time) bool {
	return p.frozen(at) || p.windows && at.Sub(at.Truncate(windowPeriod)) >= windowLength
}

// holds reports whether Ichor may only observe a machine.
func (p *policy) holds(cluster, machine string) bool {
	return p.observes || slices.Contains(p.paused, cluster) || slices.Contains(p.paused, machine)
}

func (p *policy) unavailableLimit(workers int) int {
	if p.percent {
		return max(1, workers*p.maxUnavailable/100)
	}
	return p.maxUnavailable
}

// mayRebootInFreeze reports whether a machine is new, has a harmful config, or is about to boot one that it has run before.
func (v *clusterReports) mayRebootInFreeze(m *model.Machine) bool {
	reverts := m.Persistent.Digest != m.Active.Digest && v.hasRun(m, m.Persistent) && !v.isUpgrading(m)
	return reverts || v.c.Harm(m.Active) != "" || v.isNew(m)
}

func (v *clusterReports) isUpgrading(m *model.Machine) bool {
	return m.Node != nil && m.Node.CordonedBy == "upgrade"
}
