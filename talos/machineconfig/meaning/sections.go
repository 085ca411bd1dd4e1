package meaning

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/siderolabs/talos/pkg/machinery/config"
	coreconfig "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// section is a kind of document whose settings come from a method of config.Config.
type section struct {
	kind, accessor string
	// controlPlane is set if workers ignore the settings.
	controlPlane bool
}

// sections has every kind with a second form. Other kinds are compared as they are written.
var sections = []section{
	{"debug", "Debug", false},
	{"machine", "Machine", false},
	{"cluster", "Cluster", false},
	{"CRIBaseRuntimeSpecConfig", "CRIBaseRuntimeSpecConfig", false},
	{"CRICustomizationConfig", "CRICustomizationConfigs", false},
	{"DiscoveryIdentityConfig", "DiscoveryIdentityConfig", false},
	{"DiscoveryServiceConfig", "DiscoveryServiceConfigs", false},
	{"HostnameConfig", "NetworkHostnameConfig", false},
	{"ImageCacheConfig", "ImageCacheConfig", false},
	{"KernelModuleConfig", "KernelModuleConfigs", false},
	{"KubeAPIServerCAConfig", "K8sAPIServerCAConfig", false},
	{"KubeAPIServerConfig", "K8sAPIServerConfig", true},
	{"KubeAdmissionControlConfig", "K8sAdmissionControlPluginConfigs", true},
	{"KubeAggregatorCAConfig", "K8sAggregatorCAConfig", true},
	{"KubeAuditPolicyConfig", "K8sAuditPolicyConfig", true},
	{"KubeAuthorizerConfig", "K8sAuthorizerConfigs", true},
	{"KubeClusterConfig", "K8sClusterConfig", false},
	{"KubeControllerManagerConfig", "K8sControllerManagerConfig", true},
	{"KubeCoreDNSConfig", "K8sCoreDNSConfig", true},
	{"KubeCredentialProviderConfig", "K8sCredentialProviderConfig", false},
	{"KubeExternalManifestConfig", "K8sExternalManifestConfigs", true},
	{"KubeFlannelCNIConfig", "K8sFlannelCNIConfig", true},
	{"KubeInlineManifestConfig", "K8sInlineManifestConfigs", true},
	{"KubeNetworkConfig", "K8sNetworkConfig", false},
	{"KubeNodeConfig", "K8sNodeConfig", false},
	{"KubePrismConfig", "K8sKubePrismConfig", false},
	{"KubeProxyConfig", "K8sProxyConfig", true},
	{"KubeSchedulerConfig", "K8sSchedulerConfig", true},
	{"KubeServiceAccountConfig", "K8sServiceAccountConfig", true},
	{"KubeSpanConfig", "NetworkKubeSpanConfig", false},
	{"KubeStaticPodConfig", "K8sStaticPodConfigs", false},
	{"KubeTalosAPIAccessConfig", "K8sTalosAPIAccessConfig", true},
	{"KubeletConfig", "K8sKubeletConfig", false},
	{"RawVolumeConfig", "RawVolumeConfigs", false},
	{"RegistryAuthConfig", "RegistryAuthConfigs", false},
	{"RegistryMirrorConfig", "RegistryMirrorConfigs", false},
	{"RegistryTLSConfig", "RegistryTLSConfigs", false},
	{"ResolverConfig", "NetworkResolverConfig", false},
	{"ResolverConfig.hostDNS", "NetworkHostDNSConfig", false},
	{"SecurityProfileConfig", "SecurityProfileConfig", false},
	{"StaticHostConfig", "NetworkStaticHostConfig", false},
	{"SwapVolumeConfig", "SwapVolumeConfigs", false},
	{"SysctlConfig.params", "SysctlConfig", false},
	{"SysfsConfig.params", "SysfsConfig", false},
	{"TimeSyncConfig", "NetworkTimeSyncConfig", false},
	{"UdevRulesConfig", "UdevRulesConfig", false},
	{"UserVolumeConfig", "UserVolumeConfigs", false},
	{"network.defaultDHCP", "RunDefaultDHCPOperators", false},
}

// accessorIndexes has the method of config.Provider for each section, because a lookup by name is slow.
var accessorIndexes = sync.OnceValue(func() (indexes []int) {
	for _, section := range sections {
		method, found := reflect.TypeFor[config.Provider]().MethodByName(section.accessor)
		if !found {
			panic("config.Provider has no method " + section.accessor)
		}
		indexes = append(indexes, method.Index)
	}
	return indexes
})

// readElsewhere lists the accessors that return only the old form of a setting.
var readElsewhere = []string{
	"machine.sysctls", "machine.sysfs", "machine.udev", "machine.install.image", "machine.install.disk",
	"machine.install.diskMatchExpression", "machine.install.zero", "cluster.discovery.enabled",
	"cluster.aescbcEncryptionSecret", "cluster.secretboxEncryptionSecret", "KubeAPIServerConfig.injectDefaultAuthorizers",
}

// Of returns the settings of a config. It returns nil unless the config describes a whole machine.
func Of(c config.Provider) Settings {
	if c == nil || c.Machine() == nil || c.Cluster() == nil {
		return nil
	}
	s := Settings{}
	accessors, controlPlane := reflect.ValueOf(&c).Elem(), c.Machine().Type().IsControlPlane()
	for n, section := range sections {
		if controlPlane || !section.controlPlane {
			s.add(path{name: section.kind}, accessors.Method(accessorIndexes()[n]).Call(nil)[0], false)
		}
	}
	if controlPlane {
		s.addEtcd(c)
		s.addAuthorizerOrder(c)
		s.addSecretsEncryption(c)
	}
	set(s, "machine.seccompProfiles", c.SeccompProfiles())
	s.dropDefaultMountModes(c)
	s.addInstall(c)
	s.addSystemVolume(c, constants.StatePartitionLabel)
	s.addSystemVolume(c, constants.EphemeralPartitionLabel)
	for _, document := range c.Documents() {
		switch kind := document.Kind(); kind {
		case v1alpha1.Version, "UnattendedInstallConfig", "KubeEtcdEncryptionConfig", "EtcdCAConfig", "EtcdMemberConfig", "SeccompProfileConfig":
		case "VolumeConfig":
			s.addSystemVolume(c, document.(coreconfig.NamedDocument).Name())
		default:
			if !slices.ContainsFunc(sections, func(s section) bool { return strings.TrimSuffix(s.kind, ".params") == kind }) {
				s.addDocument(document)
			}
		}
	}
	return s
}

// set records v with its static type, which decides whether it has accessors.
func set[T any](s Settings, name string, v T) {
	s.add(path{name: name}, reflect.ValueOf(&v).Elem(), false)
}

// addDocument records a document as it is written.
func (s Settings) addDocument(document coreconfig.Document) {
	p := path{name: document.Kind()}
	if named, is := document.(coreconfig.NamedDocument); is {
		p = p.key("/", named.Name())
	}
	var fields map[string]any
	text, err := encoder.NewEncoder(document, encoder.WithComments(encoder.CommentsDisabled)).Encode()
	if err != nil || yaml.Unmarshal(text, &fields) != nil {
		s[p.name] = value{fmt.Sprintf("%+v", document), false, p.keys}
		return
	}
	delete(fields, "apiVersion")
	delete(fields, "kind")
	delete(fields, "name")
	s.add(p, reflect.ValueOf(fields), true)
}

func (s Settings) addSystemVolume(c config.Provider, name string) {
	volume, _ := c.Volumes().ByName(name)
	set(s, "VolumeConfig/"+name, volume)
	if volume.Encryption() == nil {
		set(s, "VolumeConfig/"+name+".encryption", c.Machine().SystemDiskEncryption().Get(name))
	}
	delete(s, "VolumeConfig/"+name+".name")
}

// dropDefaultMountModes keeps the stored digests of configs from before a user volume had that field.
func (s Settings) dropDefaultMountModes(c config.Provider) {
	for _, volume := range c.UserVolumeConfigs() {
		if name := "UserVolumeConfig/" + volume.Name() + ".mount.mode"; s.Get(name) == "-rwxr-xr-x" {
			delete(s, name)
		}
	}
}

func (s Settings) addEtcd(c config.Provider) {
	set(s, "cluster.etcd", talosrelease.EtcdMember(c))
	if ca := c.EtcdCAConfig(); ca != nil {
		set(s, "cluster.etcd.ca", ca.IssuingCA())
		set(s, "cluster.etcd.acceptedCAs", ca.AcceptedCAs())
	}
}

func (s Settings) addInstall(c config.Provider) {
	const kind = "UnattendedInstallConfig"
	old := c.Machine().Install()
	image, wipe := old.Image(), old.Zero()
	if install := c.UnattendedInstallConfig(); install != nil {
		image, wipe = install.InstallerImage(), install.VolumeWipe()
		set(s, kind+".reboot", install.RebootAfterInstall())
	}
	if c.RawV1Alpha1().MachineConfig.MachineInstall == nil {
		set(s, "machine.install.grubUseUKICmdline", true) // The installer has no kernel arguments to keep.
	}
	set(s, kind+".installer.image", image)
	set(s, kind+".provisioning.diskSelector", InstallDisk(c))
	set(s, kind+".provisioning.wipe", wipe)
}

// InstallDisk returns the CEL expression that selects a config's install disk, or "".
func InstallDisk(c config.Provider) string {
	if install := c.UnattendedInstallConfig(); install != nil {
		return install.VolumeSelector().String()
	}
	old := c.Machine().Install()
	if match, err := old.DiskMatchExpression(); err == nil && match != nil {
		return match.String()
	}
	return DiskMatch(old.Disk())
}

// DiskMatch returns the CEL expression that selects the disk at a path, or "" if there is no path.
func DiskMatch(device string) string {
	switch {
	case device == "":
		return ""
	case strings.HasPrefix(device, "/dev/disk/"):
		return fmt.Sprintf("%q in disk.symlinks", device)
	}
	return fmt.Sprintf("disk.dev_path == %q", device)
}

// addAuthorizerOrder records the authorizers that Talos configures, including those that it adds to the old form.
func (s Settings) addAuthorizerOrder(c config.Provider) {
	var order []string
	for _, authorizer := range c.K8sAuthorizerConfigs() {
		order = append(order, authorizer.Type())
		if authorizer.Type() != "Webhook" { // The others have no settings.
			delete(s, "KubeAuthorizerConfig/"+authorizer.Name()+".name")
			delete(s, "KubeAuthorizerConfig/"+authorizer.Name()+".type")
		}
	}
	for n, injected := range []string{"Node", "RBAC"} {
		if c.K8sAPIServerConfig().InjectDefaultAuthorizers() && !slices.Contains(order, injected) {
			order = slices.Insert(order, n, injected)
		}
	}
	set(s, "KubeAuthorizerConfig.order", order)
}

// addSecretsEncryption records the keys that encrypt Secrets in etcd. Talos names those of the old form itself.
func (s Settings) addSecretsEncryption(c config.Provider) {
	const name = "KubeEtcdEncryptionConfig.config"
	if document := c.K8sEtcdEncryptionConfig(); document != nil {
		set(s, name, document.EtcdEncryptionConfig())
		return
	}
	var providers []any
	for _, key := range [][3]string{{"secretbox", "key2", c.Cluster().SecretboxEncryptionSecret()}, {"aescbc", "key1", c.Cluster().AESCBCEncryptionSecret()}} {
		if key[2] != "" {
			providers = append(providers, map[string]any{key[0]: map[string]any{"keys": []any{map[string]any{"name": key[1], "secret": key[2]}}}})
		}
	}
	providers = append(providers, map[string]any{"identity": map[string]any{}})
	set(s, name, map[string]any{"resources": []any{map[string]any{"providers": providers, "resources": []any{"secrets"}}}})
}
