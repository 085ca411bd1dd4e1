package soak

import (
	"fmt"
	"strings"
	"time"

	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/fleettest"
)

// The further ways to spoil a reference cluster.
const (
	spoilsRoute  = "a route that isolates the workers"
	spoilsVolume = "a volume without a disk"
)

// makeReference shapes a cluster like fleettest's reference cluster. Its endpoint is the virtual IP.
func (c *wantedCluster) makeReference() {
	c.reference, c.versions, c.contract = true, upgradePath[1], fleettest.ReferenceContract
	for _, m := range c.machines {
		m.m.Version = fleettest.ReferenceTalos
	}
	c.c.InstallCNIAfter = 3 * time.Minute
}

// referenceFiles adds the patches of the reference cluster to a cluster's folder.
func (c *wantedCluster) referenceFiles(files map[string]string, folder string) {
	join := func(documents ...string) string { return strings.Join(documents, "---\n") }
	all := []string{fleettest.SignedKubeletPatch, fleettest.SmallEphemeralPatch, fleettest.VolumePatch("data", "system_disk")}
	worker := "machine: {sysctls: {vm.swappiness: '1'}}\n"
	switch c.spoiled {
	case spoilsVolume:
		all = append(all, fleettest.VolumePatch("fast", model.MissingDisk))
	case spoilsRoute:
		worker = fleettest.BlackholePatch(fmt.Sprintf("10.0.%d.0/24", c.c.number))
	}
	files[folder+"reference-all.yaml"] = join(all...)
	files[folder+"reference-controlplane.yaml"] = join(fleettest.VIPPatch(c.endpoint, "eth0"), fleettest.NoFlannelPatch)
	files[folder+"worker.yaml"] = worker
	files[folder+"cluster.yaml"] = strings.NewReplacer(
		"all: [", "all: [{file: reference-all.yaml}, ",
		"controlPlane: [", "worker: [{file: worker.yaml}]\n    controlPlane: [{file: reference-controlplane.yaml}, ",
	).Replace(files[folder+"cluster.yaml"])
}

// apiServerDocument sets API server flags from contract v1.14 on. args is a YAML flow mapping's content.
func apiServerDocument(args string) string {
	return "apiVersion: v1alpha1\nkind: KubeAPIServerConfig\nextraArgs: {" + args + "}\n"
}
