package talos

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"

	"ichor.maesh.dev/internal/machineconfig/schematic"
	"ichor.maesh.dev/schema"
)

// This file maps the fields of the specs to the settings that they decide. The hostname, kube-proxy,
// install disk, versions and schematics are absent, because each has a check of its own.
// TestDeadField_EveryField in package validate fails for a field that has no check at all.

// fieldSetting is a setting of the config that a field decides.
type fieldSetting struct {
	name settingName
	// key selects a label or taint.
	key string
}

type settingName int

const (
	endpointSetting settingName = iota
	schedulingSetting
	podSubnetsSetting
	serviceSubnetsSetting
	dnsDomainSetting
	flannelSetting
	// installerSetting is the installer without its tag, and factorySetting also without its schematic.
	installerSetting
	factorySetting
	wipeSetting
	labelSetting
	taintSetting
)

// settingPaths lists where a patch writes each setting. A path starts with the kind of its
// document, which is empty for the v1alpha1 document.
var settingPaths = map[settingName][][]string{
	endpointSetting: {{"", "cluster", "controlPlane", "endpoint"}, {"KubeClusterConfig", "endpoint"}},
	schedulingSetting: {{"", "cluster", "allowSchedulingOnControlPlanes"}, {"", "cluster", "allowSchedulingOnMasters"},
		{"", "machine", "nodeTaints", constants.LabelNodeRoleControlPlane}, {"KubeNodeConfig", "taints", constants.LabelNodeRoleControlPlane}},
	podSubnetsSetting:     {{"", "cluster", "network", "podSubnets"}, {"KubeNetworkConfig", "podSubnets"}},
	serviceSubnetsSetting: {{"", "cluster", "network", "serviceSubnets"}, {"KubeNetworkConfig", "serviceSubnets"}},
	dnsDomainSetting:      {{"", "cluster", "network", "dnsDomain"}, {"KubeNetworkConfig", "dnsDomain"}},
	flannelSetting:        {{"", "cluster", "network", "cni", "name"}, {"KubeFlannelCNIConfig", "kind"}},
	installerSetting:      installerPaths,
	factorySetting:        installerPaths,
	wipeSetting:           {{"", "machine", "install", "wipe"}, {"UnattendedInstallConfig", "provisioning", "wipe"}},
	labelSetting:          {{"", "machine", "nodeLabels"}, {"KubeNodeConfig", "labels"}},
	taintSetting:          {{"", "machine", "nodeTaints"}, {"KubeNodeConfig", "taints"}},
}

var installerPaths = [][]string{{"", "machine", "install", "image"}, {"UnattendedInstallConfig", "installer", "image"}}

// fieldSettingsOf reads the settings as Talos does, so their form does not matter.
func fieldSettingsOf(c config.Provider) map[fieldSetting]string {
	values := map[fieldSetting]string{}
	set := func(name settingName, value any) { values[fieldSetting{name: name}] = fmt.Sprint(value) }
	if cluster := c.K8sClusterConfig(); cluster != nil {
		set(endpointSetting, cluster.ClusterEndpoint())
	}
	if network := c.K8sNetworkConfig(); network != nil {
		set(podSubnetsSetting, network.PodCIDRs())
		set(serviceSubnetsSetting, network.ServiceCIDRs())
		set(dnsDomainSetting, network.DNSDomain())
	}
	set(flannelSetting, c.K8sFlannelCNIConfig() != nil)
	installer, _ := splitImage(ImagesOf(c).Installer)
	factory, _ := schematic.SplitImage(installer)
	set(installerSetting, installer)
	set(factorySetting, factory)
	set(wipeSetting, c.Machine().Install().Zero())
	if install := c.UnattendedInstallConfig(); install != nil {
		set(wipeSetting, install.VolumeWipe())
	}
	set(schedulingSetting, true)
	node := c.K8sNodeConfig()
	if node == nil {
		return values
	}
	for key, value := range node.Labels() {
		values[fieldSetting{labelSetting, key}] = value
	}
	for key, taint := range node.Taints() {
		taint = strings.TrimPrefix(taint, ":") // The colon is optional without a value.
		values[fieldSetting{taintSetting, key}] = taint
		if key == constants.LabelNodeRoleControlPlane {
			set(schedulingSetting, strings.HasSuffix(taint, "PreferNoSchedule"))
		}
	}
	return values
}

// Field is a field that the user has set, and that decides a setting of a machine's config.
type Field struct {
	// Kind is that of the document with the field: the cluster or the machine.
	Kind string
	// Path is a key of the document's Source.Fields.
	Path, Value string

	setting fieldSetting
}

// FieldsOf returns the fields of a cluster and a machine that apply to the machine.
func FieldsOf(cluster *schema.TalosCluster, m *schema.TalosMachine) (fields []Field) {
	add := func(kind, path, value string, setting fieldSetting) {
		if value != "" {
			fields = append(fields, Field{Kind: kind, Path: path, Value: value, setting: setting})
		}
	}
	shared := func(path, value string, name settingName) {
		add(schema.KindCluster, path, value, fieldSetting{name: name})
	}
	spec, install := cluster.Spec, cmp.Or(m.Spec.Install, &schema.MachineInstall{})
	shared("spec.endpoint", spec.Endpoint, endpointSetting)
	shared("spec.network.podSubnets", strings.Join(spec.Network.PodSubnets, ", "), podSubnetsSetting)
	shared("spec.network.serviceSubnets", strings.Join(spec.Network.ServiceSubnets, ", "), serviceSubnetsSetting)
	shared("spec.network.dnsDomain", spec.Network.DNSDomain, dnsDomainSetting)
	if m.Spec.Role == schema.RoleControlPlane {
		shared("spec.network.cni", spec.Network.CNI, flannelSetting)
		if schedulable := spec.ControlPlane.Schedulable; schedulable != nil {
			shared("spec.controlPlane.schedulable", strconv.FormatBool(*schedulable), schedulingSetting)
		}
	}

	image := installerSetting
	if spec.Install.Schematic != nil || install.Schematic != nil {
		image = factorySetting
	}
	if install.Image == "" {
		shared("spec.install.image", spec.Install.Image, image)
	}
	add(schema.KindMachine, "spec.install.image", install.Image, fieldSetting{name: image})
	if _, written := m.Source.Fields["spec.install.wipe"]; written {
		add(schema.KindMachine, "spec.install.wipe", strconv.FormatBool(install.Wipe), fieldSetting{name: wipeSetting})
	}
	for _, key := range slices.Sorted(maps.Keys(m.Spec.Labels)) {
		add(schema.KindMachine, "spec.labels."+key, strconv.Quote(m.Spec.Labels[key]), fieldSetting{labelSetting, key})
	}
	for n, taint := range m.Spec.Taints {
		add(schema.KindMachine, fmt.Sprintf("spec.taints[%d]", n), taint, fieldSetting{taintSetting, taintKey(taint)})
	}
	return fields
}

func taintKey(taint string) string {
	key, _, _ := splitTaint(taint) // Rendering reports an invalid taint.
	return key
}
