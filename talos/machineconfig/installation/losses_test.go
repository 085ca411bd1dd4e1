package installation

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/schema/schematic"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/render"
)

func TestLosses(t *testing.T) {
	own, other := strings.Repeat("a", 64), strings.Repeat("b", 64)
	factory := func(kind, id string) render.Installer {
		return render.Installer{Image: "factory.example.com:5000/" + kind + "/" + id + ":v1.14.1", Schematic: id, Declared: true}
	}
	on := func(platform string, boot schematic.Boot) render.Installation {
		return render.Installation{Known: true, Schematic: own, Platform: platform, Boot: boot}
	}
	plain := schematic.Boot{Known: true}
	board := schematic.Boot{Known: true, Overlay: "rpi_generic"}
	custom := render.Installer{Image: "example.com/own:v1.14.1", Declared: true}

	for name, test := range map[string]struct {
		on        render.Installation
		installer render.Installer
		allowed   string
		// want matches the messages.
		want string
	}{
		"same platform":         {on("hcloud", plain), factory("hcloud-installer", own), "", "^$"},
		"plain installer":       {on("digital-ocean", plain), factory("installer-secureboot", own), "", "to factory.example.com:5000/digital-ocean-installer-secureboot/" + own},
		"metal to a cloud":      {on("metal", plain), factory("aws-installer", own), "", "runs on metal, but its installer is for aws"},
		"allowed":               {on("nocloud", plain), factory("metal-installer", own), "overlay, platform", "^$"},
		"argument of schematic": {on("nocloud", schematic.Boot{Known: true, KernelArgs: "talos.platform=nocloud"}), factory("metal-installer", own), "", "^$"},
		"custom image":          {on("nocloud", board), custom, "", "^$"},
		"container":             {on("container", plain), factory("metal-installer", own), "", "^$"},
		"no installer exists":   {on("equinixMetal", plain), factory("metal-installer", own), "", "^$"},
		"same board":            {on("metal", board), factory("metal-installer", own), "", "^$"},
		"schematic by ID":       {on("metal", board), factory("metal-installer", other), "platform", "rpi_generic, which Ichor cannot look for"},
		"default installer":     {on("nocloud", plain), render.Installer{Image: schema.LegacyInstaller + ":v1.13.6", Schematic: schema.EmptySchematic}, "", "^m has extensions [^;]*; to keep them, set spec.install.image to factory.talos.dev/nocloud-installer/" + own},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := &schema.TalosCluster{}
			cluster.Metadata.Annotations = map[string]string{schema.AnnotationAllowChange: test.allowed}
			messages := ""
			for _, loss := range Next(cluster, &schema.TalosMachine{}, talos.Observation{Installation: test.on}, test.installer).Losses() {
				messages += loss.Message("m")
			}
			require.Regexp(t, test.want, messages)
		})
	}
}
