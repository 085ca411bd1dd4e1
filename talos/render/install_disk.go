package render

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"

	blockpb "github.com/siderolabs/talos/pkg/machinery/api/resource/definitions/block"
	"github.com/siderolabs/talos/pkg/machinery/cel"
	"github.com/siderolabs/talos/pkg/machinery/cel/celenv"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"

	"ichor.maesh.dev/schema"
)

// DiskChoice selects an install disk. The zero value selects none.
type DiskChoice struct {
	// Name is the disk's path, or the text of a selector that is more than a path.
	Name     string
	selector *cel.Expression
}

// pathSelector matches the selectors that meaning.DiskMatch writes.
var pathSelector = regexp.MustCompile(`^disk\.dev_path == "([^"]+)"$|^"([^"]+)" in disk\.symlinks$`)

func choiceOfSelector(selector cel.Expression) DiskChoice {
	if selector.IsZero() {
		return DiskChoice{}
	}
	return DiskChoice{Name: pathSelector.ReplaceAllString(selector.String(), "$1$2"), selector: &selector}
}

// choiceOfInstall prefers the selector to the path, as Talos does.
func choiceOfInstall(install *v1alpha1.InstallConfig) DiskChoice {
	if install == nil {
		return DiskChoice{}
	}
	selector, _ := install.DiskMatchExpression() // Rendering reports an invalid selector.
	if selector != nil {
		return choiceOfSelector(*selector)
	}
	return DiskChoice{Name: install.InstallDisk}
}

// DiskChoiceOf returns what a config selects, in either of its forms.
func DiskChoiceOf(c config.Provider) DiskChoice {
	if install := c.UnattendedInstallConfig(); install != nil {
		return choiceOfSelector(install.VolumeSelector())
	}
	if main := c.RawV1Alpha1(); main != nil && main.MachineConfig != nil {
		return choiceOfInstall(main.MachineConfig.MachineInstall)
	}
	return DiskChoice{}
}

// DiskChoiceOfPatch returns what a patch selects. One that cannot be parsed selects nothing.
func DiskChoiceOfPatch(text []byte) DiskChoice {
	patch, err := configloader.NewFromBytes(text, configloader.WithAllowPatchDelete())
	if err != nil {
		return DiskChoice{}
	}
	return DiskChoiceOf(patch)
}

// Matches reports whether Talos may take a disk for the choice.
func (c DiskChoice) Matches(disk *blockpb.DiskSpec) (bool, error) {
	if c.selector == nil {
		return disk.DevPath == c.Name || slices.Contains(disk.Symlinks, c.Name), nil
	}
	return c.selector.EvalBool(celenv.DiskLocator(), map[string]any{"disk": disk, "system_disk": false})
}

// InstallDisk compares the disk that a rendered config selects with the one in spec.install.
type InstallDisk struct {
	Selected, Declared DiskChoice
	// Shown is Selected.Name without the values of encrypted patches.
	Shown string
	// Field is the spec.install that declares a disk, and Patch is the last patch that selects one.
	Field, Patch schema.Position
}

// InstallDisk describes the install disk of the machine that the config was rendered for.
func (r *Rendered) InstallDisk(cluster *schema.TalosCluster, m *schema.TalosMachine) InstallDisk {
	selected := DiskChoiceOf(r.Config)
	return InstallDisk{Selected: selected, Shown: r.hidden.value(selected.Name), Patch: r.diskPatch}.For(cluster, m)
}

// For returns the comparison for another machine whose config selects the same disk.
func (d InstallDisk) For(cluster *schema.TalosCluster, m *schema.TalosMachine) InstallDisk {
	var install v1alpha1.InstallConfig
	_ = (&renderer{cluster: cluster, machine: m}).installSettings(&install) // Rendering reports an invalid spec.
	d.Declared = choiceOfInstall(&install)
	d.Field = positionOf(cluster.Source, "spec.install.disk")
	if own := cmp.Or(m.Spec.Install, &schema.MachineInstall{}); own.Disk != "" || len(own.DiskSelector) > 0 {
		d.Field = positionOf(m.Source, "spec.install")
	}
	return d
}

// Patched reports whether a patch has selected the disk.
func (d InstallDisk) Patched() bool {
	return d.Selected.Name != "" && d.Selected.Name != d.Declared.Name
}

// Overridden reports whether a patch contradicts spec.install.
func (d InstallDisk) Overridden() bool { return d.Patched() && d.Declared.Name != "" }

// Conflict describes an overridden disk.
func (d InstallDisk) Conflict() string {
	return fmt.Sprintf("a patch in %s selects the install disk %s, but spec.install in %s declares %s", d.Patch.File, d.Shown, d.Field.File, d.Declared.Name)
}

// diskFields select the install disk in a patch.
var diskFields = [][]string{{"machine", "install", "diskSelector"}, {"machine", "install", "disk"}}

// diskPatch returns the position of the last patch that selects an install disk.
func (r *renderer) diskPatch() schema.Position {
	for _, patch := range slices.Backward(r.applied) {
		for _, document := range patch.nodes {
			root := content(document)
			if kindOf(root) == "UnattendedInstallConfig" {
				return patch.position(spotOf(root))
			}
			for _, field := range diskFields {
				if key, _ := locate(root, field); key != nil {
					return patch.position(spotOf(key))
				}
			}
		}
	}
	return positionOf(r.cluster.Source, "spec.patches")
}
