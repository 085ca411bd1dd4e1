package render

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	coreconfig "github.com/siderolabs/talos/pkg/machinery/config/config"
	k8sconfig "github.com/siderolabs/talos/pkg/machinery/config/types/k8s"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/noderestriction"
)

// Inspection describes the settings of a valid config that can still fail on a node.
type Inspection struct {
	// Files are the machine.files entries that fail the boot.
	Files []*Error
	// Restricted are the taints and labels from patches that a worker may not set on its Node.
	Restricted []*Error
	// Defaulted are the Kubernetes components whose image a patch deletes.
	Defaulted []*Error
	// Encryption is the encryption provider of each system volume, or "none".
	Encryption map[string]string
	// Settings is nil if the config could not be rendered.
	Settings *Settings

	overridden  map[fieldSetting][]PatchLine
	patchedKeys patchedKeys
	deletions   []Deletion
}

// inspect examines a config that r rendered.
func (r *renderer) inspect(provider config.Provider) Inspection {
	found := Inspection{Encryption: map[string]string{}, Defaulted: r.defaultedImages(provider)}
	found.overridden = r.overridden(provider)
	found.patchedKeys = r.patchedKeys()
	found.deletions = r.deletions(provider)
	for _, label := range []string{constants.StatePartitionLabel, constants.EphemeralPartitionLabel} {
		volume, _ := provider.Volumes().ByName(label)
		encryption := volume.Encryption()
		if encryption == nil {
			encryption = provider.Machine().SystemDiskEncryption().Get(label)
		}
		found.Encryption[label] = "none"
		if encryption != nil {
			found.Encryption[label] = encryption.Provider().String()
		}
	}
	files, _ := provider.Machine().Files() // never fails
	for _, file := range files {
		if why := fileEntryProblem(file); why != "" && len(found.Files) < maxLint {
			found.Files = append(found.Files, r.blameEntry("files", file.Path(), why))
		}
	}
	if r.machine.Spec.Role == schema.RoleWorker {
		found.Restricted = r.restrictedEntries(provider.K8sNodeConfig())
	}
	return found
}

// FilesProblem returns why the machine.files of a config fail the boot, or "" if nothing shows
// that they do. It quotes no value of the config.
func FilesProblem(provider config.Provider) string {
	files, _ := provider.Machine().Files() // never fails
	for n, file := range files {
		if why := fileEntryProblem(file); why != "" {
			return fmt.Sprintf("machine.files[%d] %s", n, why)
		}
	}
	return ""
}

// fileEntryProblem applies the checks that Talos only makes during the boot.
func fileEntryProblem(file coreconfig.File) string {
	top, _, _ := strings.Cut(strings.TrimLeft(file.Path(), "/"), "/")
	creatable := top == "var" || path.Dir(file.Path()) == constants.ManifestsDirectory ||
		file.Path() == path.Join("/etc", constants.CRICustomizationConfigPart)
	switch {
	case !slices.Contains([]string{"create", "append", "overwrite"}, file.Op()):
		return "would fail the boot: set op to create, append or overwrite"
	case file.Op() == "create" && !creatable:
		return "would fail the boot: Talos creates files only under /var; move it there, or use op: overwrite for a file that exists"
	}
	return ""
}

// restrictedEntries returns what makes NodeRestriction reject a worker's update of its Node.
func (r *renderer) restrictedEntries(node coreconfig.K8sNodeConfig) []*Error {
	const why = "cannot be set by a worker, and Kubernetes (NodeRestriction) rejects its other labels and annotations with it; move it to spec.%s of the TalosMachine"
	var found []*Error
	for _, key := range slices.Sorted(maps.Keys(node.Taints())) {
		if len(found) < maxLint {
			found = append(found, r.blameEntry("nodeTaints", key, fmt.Sprintf(why, "taints")))
		}
	}
	for _, key := range slices.Sorted(maps.Keys(node.Labels())) {
		if !noderestriction.AllowsLabel(key) && len(found) < maxLint {
			found = append(found, r.blameEntry("nodeLabels", key, fmt.Sprintf(why, "labels")))
		}
	}
	return found
}

// blameEntry returns an error about an entry of machine.<field>, at the last patch that sets it.
func (r *renderer) blameEntry(field, name, why string) *Error {
	err := fmt.Errorf("machine.%s entry %q %s", field, name, why)
	for _, patch := range slices.Backward(r.applied) {
		if entry, key := patch.nodeEntry(field, name); entry != nil {
			err = patch.problem(spotOf(entry), fmt.Errorf("KubeNodeConfig %s entry %q %s", key, name, why))
			break
		}
		if entry := patch.machineEntry(field, name); entry != nil {
			err = patch.problem(spotOf(entry), err)
			break
		}
	}
	var failed *Error
	errors.As(r.failure(err), &failed)
	return failed
}

// machineEntry finds the entry of machine.<field> with this key or, in a list, this path.
func (p *loadedPatch) machineEntry(field, name string) *yaml.Node {
	for _, document := range p.nodes {
		entries := lookUp(content(document), []string{"machine", field})
		if entries == nil {
			continue
		}
		if key, _ := locate(entries, []string{name}); key != nil {
			return key
		}
		for _, item := range entries.Content {
			if file := lookUp(item, []string{"path"}); file != nil && file.Value == name {
				return item
			}
		}
	}
	return nil
}

// nodeEntry finds an entry under the key of KubeNodeConfig that replaces machine.<field>.
func (p *loadedPatch) nodeEntry(field, name string) (entry *yaml.Node, key string) {
	key = strings.ToLower(strings.TrimPrefix(field, "node"))
	for _, document := range p.nodes {
		if root := content(document); entry == nil && kindOf(root) == k8sconfig.KubeNodeConfig {
			entry, _ = locate(root, []string{key, name})
		}
	}
	return entry, key
}
