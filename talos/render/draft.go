package render

import (
	"maps"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
	coreconfig "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/container"
	k8sconfig "github.com/siderolabs/talos/pkg/machinery/config/types/k8s"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
)

// draft gives access to a config's settings in either form: as fields of the v1alpha1 document,
// or as the separate documents of contract v1.14.
type draft struct {
	documents []coreconfig.Document
}

// edit returns a copy of a config with a change applied.
func edit(provider config.Provider, change func(*draft) error) (config.Provider, error) {
	d := &draft{provider.Clone().Documents()}
	if main := d.main(); main != nil && main.MachineConfig != nil {
		// The machinery's deep copy omits this map.
		main.MachineConfig.MachineNodeAnnotations = maps.Clone(main.MachineConfig.MachineNodeAnnotations)
	}
	if err := change(d); err != nil {
		return nil, err
	}
	return container.New(d.documents...)
}

// documentOf returns the first document of a type, or nil.
func documentOf[D coreconfig.Document](d *draft) (none D) {
	for _, document := range d.documents {
		if found, ok := document.(D); ok {
			return found
		}
	}
	return none
}

func (d *draft) main() *v1alpha1.Config { return documentOf[*v1alpha1.Config](d) }

func (d *draft) remove(kind string) {
	d.documents = slices.DeleteFunc(d.documents, func(document coreconfig.Document) bool { return document.Kind() == kind })
}

// nodeMetadata points to what Talos sets on the machine's Node.
type nodeMetadata struct{ labels, annotations, taints *map[string]string }

func (d *draft) node() nodeMetadata {
	if node := documentOf[*k8sconfig.KubeNodeConfigV1Alpha1](d); node != nil {
		return nodeMetadata{&node.LabelsConfig, &node.AnnotationsConfig, &node.TaintsConfig}
	}
	m := d.main().MachineConfig
	return nodeMetadata{&m.MachineNodeLabels, &m.MachineNodeAnnotations, &m.MachineNodeTaints}
}

// kubeletConfig points to the extra fields of the kubelet's configuration file.
func (d *draft) kubeletConfig() *map[string]any {
	if kubelet := documentOf[*k8sconfig.KubeletConfigV1Alpha1](d); kubelet != nil {
		return &kubelet.KubeletConfig.Object
	}
	m := d.main().MachineConfig
	if m.MachineKubelet == nil {
		m.MachineKubelet = &v1alpha1.KubeletConfig{}
	}
	return &m.MachineKubelet.KubeletExtraConfig.Object
}

// setEntry sets a key of a map that may be nil.
func setEntry[V any](entries *map[string]V, key string, value V) {
	if *entries == nil {
		*entries = map[string]V{}
	}
	(*entries)[key] = value
}
