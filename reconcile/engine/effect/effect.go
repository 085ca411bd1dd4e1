// Package effect classifies config changes by when they take effect.
//
// Talos accepts many changes without a reboot that it then acts on only at the next boot, at the
// next upgrade, or never. Ichor's manifest sync applies some of the last group.
package effect

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/talos/machineconfig/machinefiles"
	"ichor.maesh.dev/talos/machineconfig/meaning"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// When is the time at which a change takes effect.
type When int

// The times, earliest first.
const (
	Live When = iota
	AtReboot
	AtUpgrade
	Never
)

// Change lists the fields of a config change that are not live.
type Change struct {
	Reboot []string
	// Deferred take effect AtUpgrade or Never.
	Deferred []string
}

// Classify compares the config that a machine runs with the desired one. talosVersion is the
// version that it runs.
func Classify(active, desired config.Provider, talosVersion string) (Change, error) {
	_, reboot, err := meaning.NeedsReboot(active, desired)
	if err != nil {
		return Change{}, err
	}
	change := Change{Reboot: machinefiles.WithoutLive(reboot, talosVersion, active, desired)}
	for _, f := range fields {
		switch {
		case f.liveFrom != "" && talosrelease.AtLeast(talosVersion, f.liveFrom), !f.changed(active, desired, talosVersion):
		case f.settings != nil && !slices.ContainsFunc(meaning.Compare(active, desired), f.covers):
		case f.when == AtReboot:
			change.Reboot = append(change.Reboot, f.name)
		default:
			change.Deferred = append(change.Deferred, f.name)
		}
	}
	slices.Sort(change.Reboot)
	return change, nil
}

func (f field) covers(c meaning.Change) bool {
	if strings.HasPrefix(c.Setting, installExtensions) {
		return false // It is a field of its own.
	}
	return slices.ContainsFunc(f.settings, func(prefix string) bool { return strings.HasPrefix(c.Setting, prefix) })
}

func (f field) changed(active, desired config.Provider, talosVersion string) bool {
	if f.delays != nil {
		return f.delays(active, desired, talosVersion)
	}
	before, after := f.items(active), f.items(desired)
	for name := range after {
		if _, had := before[name]; !had && !f.addIsLive {
			return true
		}
	}
	for name, value := range before {
		if now, kept := after[name]; kept && now != value || !kept && !f.removeIsLive {
			return true
		}
	}
	return false
}

// Of returns when a field in Change.Deferred takes effect.
func Of(name string) When { return fieldNamed(name).when }

// Explain describes those of the fields that take effect at the given time, if there are any.
func Explain(when When, names []string) diag.Message {
	byEffect := map[diag.Message][]string{}
	for _, name := range names {
		if f := fieldNamed(name); f.when == when {
			byEffect[f.remedy] = append(byEffect[f.remedy], name)
		}
	}
	var parts []diag.Message
	for _, effect := range slices.SortedFunc(maps.Keys(byEffect), diag.Compare) {
		parts = append(parts, diag.Newf("the change to %s %s", strings.Join(byEffect[effect], ", "), effect))
	}
	return diag.Join(parts...)
}

// Hash identifies the value of a field. It is keyed, because a manifest may contain a password.
func Hash(c config.Provider, name string) string {
	if c.Machine() == nil {
		return ""
	}
	mac := hmac.New(sha256.New, []byte(c.Machine().Security().Token()))
	fmt.Fprintf(mac, "%q", fieldNamed(name).items(c))
	return fmt.Sprintf("%.8x", mac.Sum(nil))
}
