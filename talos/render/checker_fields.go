package render

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/schema/schematic"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
)

// This file maps the fields of the specs to the settings that they decide. The hostname, kube-proxy
// and the install disk are absent, because each has a check of its own.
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
	schematicSetting
	// These are the releases in the tags of images.
	talosSetting
	kubeletSetting
	apiServerSetting
	controllerManagerSetting
	schedulerSetting
	wipeSetting
	labelSetting
	taintSetting
)

// ofImage reports whether the setting is a part of an image's name.
func (n settingName) ofImage() bool { return installerSetting <= n && n <= schedulerSetting }

// settingPaths lists where a patch writes each setting. A path starts with the kind of its
// document, which is empty for the v1alpha1 document.
var settingPaths = map[settingName][][]string{
	endpointSetting: {{"", "cluster", "controlPlane", "endpoint"}, {"KubeClusterConfig", "endpoint"}},
	schedulingSetting: {{"", "cluster", "allowSchedulingOnControlPlanes"}, {"", "cluster", "allowSchedulingOnMasters"},
		{"", "machine", "nodeTaints", constants.LabelNodeRoleControlPlane}, {"KubeNodeConfig", "taints", constants.LabelNodeRoleControlPlane}},
	podSubnetsSetting:        {{"", "cluster", "network", "podSubnets"}, {"KubeNetworkConfig", "podSubnets"}},
	serviceSubnetsSetting:    {{"", "cluster", "network", "serviceSubnets"}, {"KubeNetworkConfig", "serviceSubnets"}},
	dnsDomainSetting:         {{"", "cluster", "network", "dnsDomain"}, {"KubeNetworkConfig", "dnsDomain"}},
	flannelSetting:           {{"", "cluster", "network", "cni", "name"}, {"KubeFlannelCNIConfig", "kind"}},
	installerSetting:         installerPaths,
	factorySetting:           installerPaths,
	schematicSetting:         installerPaths,
	talosSetting:             installerPaths,
	kubeletSetting:           {{"", "machine", "kubelet", "image"}, {"KubeletConfig", "image"}},
	apiServerSetting:         {{"", "cluster", "apiServer", "image"}, {"KubeAPIServerConfig", "image"}},
	controllerManagerSetting: {{"", "cluster", "controllerManager", "image"}, {"KubeControllerManagerConfig", "image"}},
	schedulerSetting:         {{"", "cluster", "scheduler", "image"}, {"KubeSchedulerConfig", "image"}},
	wipeSetting:              {{"", "machine", "install", "wipe"}, {"UnattendedInstallConfig", "provisioning", "wipe"}},
	labelSetting:             {{"", "machine", "nodeLabels"}, {"KubeNodeConfig", "labels"}},
	taintSetting:             {{"", "machine", "nodeTaints"}, {"KubeNodeConfig", "taints"}},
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
	images := ImagesOf(c)
	if installer, _ := imagename.Split(images.Installer); installer != "" {
		factory, id := schematic.SplitImage(installer)
		set(installerSetting, installer)
		set(factorySetting, factory)
		set(schematicSetting, id)
	}
	for name, image := range map[settingName]string{talosSetting: images.Installer, kubeletSetting: images.Of(Kubelet),
		apiServerSetting: images.Of(APIServer), controllerManagerSetting: images.Of(ControllerManager), schedulerSetting: images.Of(Scheduler)} {
		if release := imagename.ReleaseOf(image); release != "" {
			set(name, release)
		}
	}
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
	shared("spec.kubernetesVersion", spec.KubernetesVersion, kubeletSetting)
	if m.Spec.Role == schema.RoleControlPlane {
		for _, component := range []settingName{apiServerSetting, controllerManagerSetting, schedulerSetting} {
			shared("spec.kubernetesVersion", spec.KubernetesVersion, component)
		}
		shared("spec.network.cni", spec.Network.CNI, flannelSetting)
		if schedulable := spec.ControlPlane.Schedulable; schedulable != nil {
			shared("spec.controlPlane.schedulable", strconv.FormatBool(*schedulable), schedulingSetting)
		}
	}

	image := installerSetting
	if spec.Install.Schematic != nil || install.Schematic != nil {
		image = factorySetting
	}
	// A machine's own field replaces the cluster's.
	inherited := func(path, own, fromCluster string, name settingName) {
		if own == "" {
			shared(path, fromCluster, name)
		}
		add(schema.KindMachine, path, own, fieldSetting{name: name})
	}
	inherited("spec.talosVersion", m.Spec.TalosVersion, spec.TalosVersion, talosSetting)
	inherited("spec.install.image", install.Image, spec.Install.Image, image)
	inherited("spec.install.schematic", idOf(install.Schematic), idOf(spec.Install.Schematic), schematicSetting)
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

func idOf(ref *schema.SchematicRef) string {
	if ref == nil {
		return ""
	}
	return ref.ID
}

func taintKey(taint string) string {
	key, _, _ := splitTaint(taint) // Rendering reports an invalid taint.
	return key
}
