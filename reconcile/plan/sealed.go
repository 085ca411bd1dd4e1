package plan

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/schema"
)

// leaveOutSealed takes the sealed patches out that can't be opened here, and notes which machine has which of them. What is left can
// be compared with the other side where both have the same ones.
func (c *clusterPlan) leaveOutSealed(fleet *schema.Fleet, s *side) {
	filter := func(from string, patches []schema.Patch) (kept []schema.Patch, closed []string) {
		for _, patch := range patches {
			if patch.File == "" {
				kept = append(kept, patch)
				continue
			}
			name, data, err := fleet.ReadRef(from, schema.FileRef{File: patch.File})
			if err == nil {
				if _, wasSealed, openErr := c.options.Identities.Open(name, data); wasSealed && openErr != nil {
					closed = append(closed, fmt.Sprintf("%s %x", name, sha256.Sum256(data)))
					continue
				}
			}
			kept = append(kept, patch)
		}
		return kept, closed
	}
	object := *s.cluster.Object
	patches := &object.Spec.Patches
	var all, controlPlane, worker []string
	patches.All, all = filter(object.Source.File, patches.All)
	patches.ControlPlane, controlPlane = filter(object.Source.File, patches.ControlPlane)
	patches.Worker, worker = filter(object.Source.File, patches.Worker)
	s.cluster.Object = &object
	for n, m := range s.cluster.Machines {
		machine := *m
		var own []string
		machine.Spec.Patches, own = filter(m.Source.File, m.Spec.Patches)
		role := worker
		if m.Spec.Role == schema.RoleControlPlane {
			role = controlPlane
		}
		if closed := slices.Concat(all, role, own); len(closed) > 0 {
			s.closed[m.Metadata.Name] = closed
			assumeDisk(&object, &machine)
		}
		s.cluster.Machines[n] = &machine
	}
}

// noteClosed names the patches of both sides that cannot be decrypted.
func (c *clusterPlan) noteClosed() {
	const maxFiles = 5
	closed := slices.Concat(slices.Collect(maps.Values(c.before.closed))...)
	closed = append(closed, slices.Concat(slices.Collect(maps.Values(c.after.closed))...)...)
	names := fileNames(closed)
	if len(names) == 0 {
		return
	}
	whose := "their"
	if len(names) == 1 {
		whose = "its"
	}
	c.note("cannot decrypt %s, so %s settings are omitted from both sides; a plan with --age-identity includes them", plural.List(names, maxFiles), whose)
}

// assumeDisk gives a machine a placeholder if no disk is declared, because an omitted patch may select it.
func assumeDisk(cluster *schema.TalosCluster, m *schema.TalosMachine) {
	var install schema.MachineInstall
	if m.Spec.Install != nil {
		install = *m.Spec.Install
	}
	if cluster.Spec.Install.Disk == "" && install.Disk == "" && len(install.DiskSelector) == 0 {
		install.Disk = "/dev/unknown"
		m.Spec.Install = &install
	}
}

// closedDiffer says why a machine that ran the base can't be compared: a sealed patch of it changed. Empty when none did.
func (c *clusterPlan) closedDiffer(name, uuid string) string {
	var before []string
	if m := c.before.byUUID[strings.ToLower(uuid)]; m != nil {
		before = c.before.closed[m.Metadata.Name]
	}
	after := c.after.closed[name]
	if slices.Equal(before, after) {
		return ""
	}
	return fmt.Sprintf("encrypted patches of %s changed and cannot be decrypted (%s); only a plan with --age-identity compares them", name,
		strings.Join(fileNames(slices.Concat(before, after)), ", "))
}

// fileNames returns the files of closed patches, sorted and each once.
func fileNames(closed []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(xslices.Map(closed, func(one string) string { return one[:strings.LastIndex(one, " ")] }))))
}

// rotatedFiles reports a backup whose spec is unchanged but whose credentials or CA file changed.
func (c *clusterPlan) rotatedFiles(was, is *schema.TalosEtcdBackup) {
	s3 := is.Spec.Destination.S3
	if s3 == nil {
		return
	}
	content := func(fleet *schema.Fleet, from string, ref schema.FileRef) []byte {
		name, data, _ := fleet.ReadRef(from, ref) // file-exists reports errors
		if plain, _, err := c.options.Identities.Open(name, data); err == nil {
			return plain // encrypting the same content again is no change
		}
		return data
	}
	var changed []string
	for _, ref := range []*schema.FileRef{s3.Credentials, s3.CA} {
		if ref != nil && !bytes.Equal(content(c.change.Base, was.Source.File, *ref), content(c.change.Proposed, is.Source.File, *ref)) {
			changed = append(changed, ref.File)
		}
	}
	if len(changed) > 0 {
		c.out.Backups = append(c.out.Backups, Document{is.Metadata.Name, "changed",
			c.clean("the bucket is accessed with the new content of " + strings.Join(changed, " and "))})
	}
}
