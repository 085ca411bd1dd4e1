package topf

import (
	"cmp"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/config"
	"golang.org/x/mod/semver"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/schema/schematic"
	"ichor.maesh.dev/talos/render"
)

// runtimeData is what topf reads from a running node.
type runtimeData struct {
	// TalosVersion has no "v".
	TalosVersion, SchematicID, Stage string
}

// runtimeDataOf returns what a node reported when topf generated its config. For a node that was
// not contacted, it assumes the version and schematic that the files name.
func runtimeDataOf(n *node) runtimeData {
	data := runtimeData{TalosVersion: n.TalosVersion, SchematicID: n.installerSchematic(), Stage: "running"}
	if n.Installation.Known {
		data.SchematicID = cmp.Or(n.Installation.Schematic, schema.EmptySchematic)
	}
	// topf generates the format of the running version, so the older format predates the upgrade.
	split := slices.ContainsFunc(n.Config.Documents(), func(d config.Document) bool { return d.Kind() == "KubeClusterConfig" })
	if !split && semver.Compare(semver.MajorMinor(n.TalosVersion), splitContract) >= 0 {
		data.TalosVersion = legacyContract + ".0"
	}
	data.TalosVersion = strings.TrimPrefix(data.TalosVersion, "v")
	return data
}

func (n *node) installerSchematic() string {
	name, _, _ := strings.Cut(render.ImagesOf(n.Config).Installer, ":v")
	_, id := schematic.SplitImage(name)
	return id
}

// context returns what topf's templates see, without a set of settings.
func (r *reader) context(n *node, omit map[string]bool) map[string]any {
	entry := n.settings
	entry.Data = without(entry.Data, "nodes.data.", omit)
	for setting, value := range map[string]*string{"nodes.schematicId": &entry.SchematicID, "nodes.factory": &entry.Factory, "nodes.platform": &entry.Platform} {
		if omit[setting] {
			*value = ""
		}
	}
	self := entry.forTemplates()
	self.RuntimeData = n.runtime
	fields := map[string]any{"Node": self, "Data": without(r.Data, "data.", omit), "SchematicID": n.installerSchematic()}
	for setting, value := range map[string]string{"clusterName": r.ClusterName, "clusterEndpoint": r.ClusterEndpoint,
		"kubernetesVersion": r.KubernetesVersion, "talosVersion": r.TalosVersion} {
		if !omit[setting] {
			fields[strings.ToUpper(setting[:1])+setting[1:]] = value
		}
	}
	return fields
}
