package journal

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/revisions"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/schema/schematic"
)

// DescribeVersions names the versions that Git declares, including those of single machines.
func DescribeVersions(c core.Cluster) string {
	spec := c.Object.Spec
	overrides := map[string][]string{}
	others := len(c.Machines) == 0
	for _, m := range c.Machines {
		if version := m.Spec.TalosVersion; version != "" && version != spec.TalosVersion {
			overrides[version] = append(overrides[version], m.Metadata.Name)
		} else {
			others = true
		}
	}
	var versions []string
	for _, version := range slices.Sorted(maps.Keys(overrides)) {
		versions = append(versions, version+" on "+plural.List(overrides[version], 3))
	}
	switch {
	case len(versions) == 0:
		versions = []string{spec.TalosVersion}
	case others:
		versions = append(versions, spec.TalosVersion+" elsewhere")
	}
	return fmt.Sprintf("Talos %s, Kubernetes %s", strings.Join(versions, " and "), spec.KubernetesVersion)
}

// describeUpgrade returns the value of Changes.Upgrade.
func (t *Tracer) describeUpgrade(before, after *revisions.Contents, change revisions.Change) (phrases []string) {
	was, is := before.Cluster(t.Cluster), after.Cluster(t.Cluster)
	described := map[[2]schema.InstallTarget]bool{}
	for _, name := range change.Talos {
		from, to := was.Object.Spec.Target(was.Machine(name).Spec), is.Object.Spec.Target(is.Machine(name).Spec)
		if described[[2]schema.InstallTarget{from, to}] {
			continue
		}
		described[[2]schema.InstallTarget{from, to}] = true
		own := describeInstaller(from, to, extensionsOf(before, was, name), extensionsOf(after, is, name))
		phrases = append(phrases, xslices.Without(own, phrases)...)
	}
	if len(change.Kubernetes) > 0 {
		phrases = append(phrases, "to Kubernetes "+is.Object.Spec.KubernetesVersion)
	}
	return phrases[:min(len(phrases), maxChangedSettings)]
}

// describeInstaller returns at least one phrase for the change of an installer. Extensions are not redacted: a
// schematic is never encrypted, but their names recur in their encrypted configs.
func describeInstaller(from, to schema.InstallTarget, had, has []string) (phrases []string) {
	if from.Version != to.Version {
		phrases = append(phrases, "to Talos "+to.Version)
	}
	note := func(verb string, extensions []string) {
		if len(extensions) > 0 {
			phrases = append(phrases, printable.Truncate(printable.Text("to "+verb+" the extension "+plural.List(extensions, 5)), maxSettingLength))
		}
	}
	note("add", xslices.Without(has, had))
	note("remove", xslices.Without(had, has))
	if len(phrases) == 0 {
		return []string{"to another image of Talos " + to.Version}
	}
	return phrases
}

// extensionsOf returns the extensions in the file of a machine's schematic, if it has one.
func extensionsOf(contents *revisions.Contents, c core.Cluster, machine string) []string {
	file, declared := schema.SchematicFileOf(c.Object, c.Machine(machine))
	if !declared {
		return nil
	}
	_, data := file.Read(contents.Fleet)
	return schematic.Read(data).Extensions
}
