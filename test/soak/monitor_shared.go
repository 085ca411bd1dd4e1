package soak

import (
	"bytes"
	"slices"
	"strings"

	"ichor.maesh.dev/statefile/clusterstate"
)

// checkSharedPatch enforces that a follower's machine gets a new shared setting only after all machines of staging have run it.
func (v *clusterReports) checkSharedPatch(call taken) {
	if !slices.Contains([]string{"config-try", "config-stage"}, call.Action) || call.Config == nil || v.isNew(call.Machine) {
		return
	}
	line := v.applied.shared
	if line == "" || !bytes.Contains(call.Config.Bytes, []byte(line)) || v.hasRunLine(call, line) || !v.followsWith(line) {
		return
	}
	v.checked["shared patch"]++
	if !v.ranInStaging(line) {
		v.violate(rulePromotion, "promotion: %s/%s gets %s, which staging has not run", v.c.Name, call.Machine.Name, line)
	}
}

func (v *clusterReports) hasRunLine(call taken, line string) bool {
	for ran := range v.track(call.Machine).ran {
		if strings.Contains(ran, line) {
			return true
		}
	}
	return false
}

// followsWith reports whether every commit with a shared setting has asked the cluster to wait for staging, which uses it too.
func (v *clusterReports) followsWith(line string) bool {
	for n, d := range v.commits {
		if d.shared == line && (!d.follows || n == 0) {
			return false
		}
	}
	return slices.ContainsFunc(v.clusters[1].commits, func(d *declaration) bool { return d.shared == line })
}

func (v *clusterReports) ranInStaging(line string) bool {
	v.clusters[1].trackCommits()
	return slices.ContainsFunc(v.clusters[1].commits, func(d *declaration) bool { return d.shared == line && d.ran })
}

// awaitsStaging reports whether the applied commit has a shared setting that may not have succeeded in staging yet.
func (v *clusterReports) awaitsStaging() bool {
	line := v.applied.shared
	if line == "" || !v.followsWith(line) {
		return false
	}
	return !slices.ContainsFunc(v.clusters[1].commits, func(d *declaration) bool {
		return d.shared == line && slices.Contains(d.checked, clusterstate.ResultSuccess)
	})
}
