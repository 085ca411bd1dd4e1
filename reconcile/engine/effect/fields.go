package effect

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/types/k8s"
	"github.com/siderolabs/talos/pkg/machinery/config/types/runtime"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/yaml/stableyaml"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
	"ichor.maesh.dev/talos/render"
)

// InstallImage is the installer's repository. Its tag is compared with the running version instead.
const InstallImage = "machine.install.image"

// InstallOptions are the other settings that an installer reads.
const InstallOptions = "machine.install"

// InstallDisk is the choice of the disk that Talos is installed on.
const InstallDisk = "machine.install.disk"

// CNI is the network plugin that Talos installs.
const CNI = "cluster.network.cni"

// installExtensions is a field that Talos accepts and ignores.
const installExtensions = "machine.install.extensions"

var (
	byUpgrade   = diag.New("takes effect at the next upgrade").With(remedy.Run("ichor node upgrade MACHINE"))
	byReinstall = diag.New("does not affect what is already on disk").With(remedy.Do("wipe the volume or reinstall the machine"))
	byErasing   = diag.New("does not move Talos").With(
		remedy.Revert,
		remedy.Run("ichor node remove MACHINE --erase-system-disk --then reboot").
			Then(remedy.Run("ichor approve MACHINE --push")).When("to reinstall the machine without its data"))
	bySchematic = diag.New("installs nothing").With(remedy.Edit("remove it, and list the extensions in the file of spec.install.schematic"))
	bySync      = diag.New("does not reach existing Kubernetes objects (a sync updates only what spec.rollout.manifests selects, and deletes nothing)").
			With(remedy.Do("use kubectl"))
)

// values are the named items of a field.
type values map[string]any

// field is a part of the config that Talos accepts without a reboot but does not act on at once.
type field struct {
	// name is stored in the state.
	name   string
	when   When
	remedy diag.Message
	// liveFrom is the first Talos release that acts on a change at once, if any.
	liveFrom string
	// controlPlane is set if workers ignore the field.
	controlPlane bool
	// addIsLive is set if Talos acts on a new item, and removeIsLive if it does on a removed one.
	addIsLive, removeIsLive bool
	read                    func(config.Provider) values
	// delays replaces the comparison of what read returns, if that cannot tell which changes are live.
	delays func(active, desired config.Provider, talosVersion string) bool
	// settings is set if read depends on the form of the config. The field then changes only if a
	// setting with one of these prefixes does. Stored hashes keep read from being corrected instead.
	settings []string
}

var fields = []field{
	{name: "cluster.etcd", when: AtReboot, controlPlane: true, read: etcd, delays: delaysEtcd},
	{name: "EnvironmentConfig", when: AtReboot, read: environment},
	{name: "SecurityProfileConfig", when: AtReboot, read: workloadIsolation},
	{name: "machine.kernel.modules", when: AtReboot, addIsLive: true, read: kernelModules},
	{name: "volumes.encryption", when: AtReboot, addIsLive: true, removeIsLive: true, read: encryptionKeys},
	{name: "CPUPartitionConfig", when: AtReboot, read: cpuPartition},
	// containerd reads credentials only when it starts. Talos 1.14 restarts it.
	{name: "registries.auth", when: AtReboot, liveFrom: "v1.14", read: registryCredentials},
	// Talos rewrites the CA bundle, but restarts neither containerd nor the API server, which read it once.
	{name: "TrustedRootsConfig", when: AtReboot, read: trustedRoots},
	{name: "ExtensionServiceConfig", when: AtReboot, delays: addsExtensionConfig},
	// Talos does not look for a volume again once it is ready.
	{name: "volumes.source", when: AtReboot, addIsLive: true, removeIsLive: true, read: volumeSources},

	// Talos does not undo these when they are removed.
	{name: "EthernetConfig", when: AtReboot, addIsLive: true, read: ethernetSettings},
	{name: "UdevRulesConfig", when: AtReboot, addIsLive: true, read: hasUdevRules},
	{name: "links.mtu", when: AtReboot, delays: dropsMTU},

	{name: InstallImage, when: AtUpgrade, remedy: byUpgrade, read: installImage},
	{name: InstallOptions, when: AtUpgrade, remedy: byUpgrade, read: installOptions, settings: []string{"machine.install."}},

	{name: InstallDisk, when: Never, remedy: byErasing, read: installDisk,
		settings: []string{"UnattendedInstallConfig.provisioning.diskSelector"}},
	{name: installExtensions, when: Never, remedy: bySchematic, removeIsLive: true, read: extensions},
	{name: "volumes.provisioning", when: Never, remedy: byReinstall, addIsLive: true, removeIsLive: true, read: provisioning},
	{name: "volumes.layout", when: Never, remedy: byReinstall, addIsLive: true, removeIsLive: true, read: layouts},
	{name: "LVMLogicalVolumeConfig.maxSize", when: Never, remedy: byReinstall, read: logicalVolumeSizes, delays: shrinksLogicalVolume},

	// Talos creates the missing objects of a manifest, and never updates or deletes any.
	// Synced reports which of these changes Ichor applies itself.
	{name: "cluster.inlineManifests", when: Never, remedy: bySync, controlPlane: true, addIsLive: true, read: inlineManifests},
	{name: "cluster.extraManifests", when: Never, remedy: bySync, controlPlane: true, addIsLive: true, read: extraManifests},
	{name: Proxy, when: Never, remedy: bySync, controlPlane: true, addIsLive: true, read: proxy},
	{name: "cluster.coreDNS", when: Never, remedy: bySync, controlPlane: true, addIsLive: true, read: coreDNS},
	{name: CNI, when: Never, remedy: bySync, controlPlane: true, addIsLive: true, read: cni,
		settings: []string{"KubeNetworkConfig", "KubeFlannelCNIConfig", "KubeExternalManifestConfig"}},
}

func fieldNamed(name string) field {
	return xslices.First(fields, func(f field) bool { return f.name == name })
}

// items returns the field's values in a comparable form.
func (f field) items(c config.Provider) map[string]string {
	if f.read == nil || c.Machine() == nil || f.controlPlane && !c.Machine().Type().IsControlPlane() {
		return nil
	}
	items := map[string]string{}
	for name, value := range f.read(c) {
		text, err := yaml.Marshal(value)
		if err != nil {
			text = fmt.Append(nil, value)
		}
		items[name] = string(stableyaml.NormalizeQuotes(text))
	}
	return items
}

func etcd(c config.Provider) values {
	e := talosrelease.EtcdMember(c)
	return values{"image": e.Image(), "args": e.ExtraArgs(), "advertised": e.AdvertisedSubnets(), "listen": e.ListenSubnets()}
}

func environment(c config.Provider) values {
	for _, document := range c.Documents() {
		if env, ok := document.(*runtime.EnvironmentV1Alpha1); ok {
			return values{"": env}
		}
	}
	return nil
}

func kernelModules(c config.Provider) values {
	found := values{}
	for _, module := range c.KernelModuleConfigs() {
		found[module.Name()] = module.Parameters()
	}
	return found
}

func registryCredentials(c config.Provider) values {
	found := values{}
	for host, auth := range c.RegistryAuthConfigs() {
		found[host] = []string{auth.Username(), auth.Password(), auth.Auth(), auth.IdentityToken()}
	}
	return found
}

func installImage(c config.Provider) values {
	image, _, _ := strings.Cut(render.ImagesOf(c).Installer, "@")
	if colon := strings.LastIndex(image, ":"); colon > strings.LastIndex(image, "/") {
		image = image[:colon]
	}
	return values{"": image}
}

func install(c config.Provider) v1alpha1.InstallConfig {
	if machine := c.RawV1Alpha1().MachineConfig; machine != nil && machine.MachineInstall != nil {
		return *machine.MachineInstall
	}
	return v1alpha1.InstallConfig{}
}

func installOptions(c config.Provider) values {
	options := install(c)
	options.InstallImage, options.InstallDisk, options.InstallDiskSelector, options.InstallWipe = "", "", nil, nil
	return values{"": options}
}

func extensions(c config.Provider) values {
	found := values{}
	for _, extension := range install(c).InstallExtensions {
		found[extension.ExtensionImage] = true
	}
	return found
}

func installDisk(c config.Provider) values {
	if install := c.UnattendedInstallConfig(); install != nil {
		return values{"selector": install.VolumeSelector()}
	}
	options := install(c)
	return values{"disk": options.InstallDisk, "selector": options.InstallDiskSelector}
}

func provisioning(c config.Provider) values {
	found := values{}
	for name, v := range volumes(c) {
		found[name] = []any{v.provisioning, v.filesystem}
		if name != constants.StatePartitionLabel && name != constants.EphemeralPartitionLabel {
			found[name+" encrypted"] = !v.encryption.IsZero() // BreaksBoot covers the system volumes.
		}
	}
	return found
}

func encryptionKeys(c config.Provider) values {
	found := values{}
	for name, v := range volumes(c) {
		if !v.encryption.IsZero() {
			found[name] = v.encryption
		}
	}
	return found
}

func inlineManifests(c config.Provider) values {
	found := values{}
	for _, manifest := range c.K8sInlineManifestConfigs() {
		found[manifest.Name()] = manifest.Contents()
	}
	return found
}

func extraManifests(c config.Provider) values {
	found := values{}
	for _, manifest := range c.K8sExternalManifestConfigs() {
		if !slices.Contains(legacyCNI(c).CNIUrls, manifest.URL()) {
			found[manifest.URL()] = true
		}
	}
	for _, url := range c.Cluster().ExternalCloudProvider().ManifestURLs() {
		found[url] = true
	}
	return found
}

func proxy(c config.Provider) values {
	p := c.K8sProxyConfig()
	if !p.Enabled() {
		return nil
	}
	found := values{"image": p.Image(), "mode": p.Mode(), "args": p.ExtraArgs()}
	if p.UseConfigFile() {
		found["config"], found["resources"] = p.Config(), p.Resources()
	}
	return found
}

// defaultCoreDNS represents an unset image. Stored hashes include it, so it must not follow the
// machinery's default.
const defaultCoreDNS = "registry.k8s.io/coredns/coredns:v1.14.2"

func coreDNS(c config.Provider) values {
	if !c.K8sCoreDNSConfig().Enabled() {
		return nil
	}
	domain := constants.DefaultDNSDomain
	if network := c.K8sNetworkConfig(); network != nil {
		domain = network.DNSDomain()
	}
	return values{"image": cmp.Or(render.ImagesOf(c).CoreDNS, defaultCoreDNS), "domain": domain}
}

func cni(c config.Provider) values {
	if c.Has(k8s.KubeNetworkConfig) || c.Has(k8s.KubeFlannelCNIConfig) {
		if flannel := c.K8sFlannelCNIConfig(); flannel != nil {
			return values{"": flannel}
		}
	} else if plugin := legacyCNI(c); plugin.CNIName != constants.NoneCNI {
		return values{"": plugin}
	}
	return nil
}

func legacyCNI(c config.Provider) *v1alpha1.CNIConfig {
	return cmp.Or(c.RawV1Alpha1().ClusterConfig, &v1alpha1.ClusterConfig{}).CNI()
}

func workloadIsolation(c config.Provider) values {
	profile := c.SecurityProfileConfig()
	return values{"": profile != nil && profile.WorkloadIsolation()}
}
