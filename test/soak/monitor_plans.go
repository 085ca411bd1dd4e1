package soak

import (
	"regexp"
	"slices"
	"strings"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/test/model"
)

// printedPlan is what the user of one run of 'ichor apply' read about a cluster. The rules judge the
// text, not the contract that the product derives from the same plan.
type printedPlan struct {
	text string
	// boots are those on which each machine took a reboot.
	boots map[string][]string
}

// planWords match the words with which a plan announces a call. MACHINE stands for its name.
var planWords = map[string]string{
	"Reboot":          `\d\. MACHINE reboots|may .*reboot (\S+, )*MACHINE`,
	"Shutdown":        `may shut down (\S+, )*MACHINE`,
	"Install":         `\d\. MACHINE installs|may install Talos on (\S+, )*MACHINE`,
	"Upgrade":         `\d\. MACHINE installs|may install Talos on (\S+, )*MACHINE`,
	"first-config":    `\d\. MACHINE gets its (first config|config again)|may install Talos on MACHINE`,
	"Reset":           `^DATA LOSS .* wipe (\S+, )*MACHINE`,
	"BlockDeviceWipe": `^DATA LOSS .* wipe (\S+, )*MACHINE`,
	"EtcdRecover":     `^DATA LOSS .* restore etcd`,
}

func (p *printedPlan) count(pattern, machine string) int {
	return len(regexp.MustCompile(`(?m)`+strings.ReplaceAll(pattern, "MACHINE", machine+`\b`)).FindAllString(p.text, -1))
}

// announced checks that the plan of a foreground run named a disruptive call.
func (w *World) announced(p *process, c *cluster, call model.Call) {
	plan, name := p.plans[c.Name], call.Machine.Name
	pattern := planWords[call.Method] + planWords[call.Action]
	if plan == nil || pattern == "" {
		return
	}
	if reports := w.monitor.reports; reports != nil {
		reports.checked["call of an apply against its plan"]++
	}
	listed, made := plan.count(pattern, name), 1
	if call.Method == "Reboot" {
		if w.rollsBack(c, name) && plan.count(`rolled back, which may reboot`, "") > 0 && plan.count(`MACHINE`, name) > 0 ||
			plan.count(`^DATA LOSS .* wipe (\S+, )*MACHINE`, name) > 0 { // A wipe includes its reboots.
			return
		}
		if boot := call.Machine.BootID(); !slices.Contains(plan.boots[name], boot) {
			plan.boots[name] = append(plan.boots[name], boot)
		}
		made = len(plan.boots[name])
	}
	if made > listed {
		w.monitor.violate(ruleContract, "%s/%s took %s from %s, which its plan did not list:\n%s", c.Name, name, call.Method, p.id, plan.text)
	}
}

func (w *World) rollsBack(c *cluster, name string) bool {
	for _, f := range w.stateOf(c.Name).Flights {
		if f.Rollback != nil && f.Rollback.Machine == name {
			return true
		}
	}
	return false
}

// undisturbed reports whether every machine of a cluster works, and no work was left in flight.
func (w *World) undisturbed(c *cluster) bool {
	if s := w.stateOf(c.Name); s != nil && (len(s.Intents()) > 0 || core.AnyRollout(s) != nil || len(s.Wave()) > 0 || s.Lock != nil || len(s.Joins) > 0) {
		return false
	}
	return !slices.ContainsFunc(c.Machines, func(m *model.Machine) bool {
		return !m.Scrapped() && (!m.Answers() || m.Faulty() || m.Configured() && (m.Stage != model.StageRunning || m.NotReady() != "" || m.Harmed()))
	})
}

// faultCount counts the faults and events so far. The caller holds the world's lock.
func (w *World) faultCount() (count int) {
	for _, n := range w.faults {
		count += n
	}
	return count
}
