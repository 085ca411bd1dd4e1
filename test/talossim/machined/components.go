package machined

import (
	"encoding/json"
	"net/netip"
	"strconv"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/siderolabs/talos/pkg/machinery/config"
	configapi "github.com/siderolabs/talos/pkg/machinery/config/config"
	etcdres "github.com/siderolabs/talos/pkg/machinery/resources/etcd"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"

	"ichor.maesh.dev/test/talossim/flagset"
)

// publishComponents publishes the configs of the control plane's components and defines their pods.
// A changed config gets a new version, which restarts the pod.
func (k *kubeControl) publishComponents(p config.Provider) {
	m, network, endpoint := k.m, p.K8sNetworkConfig(), p.K8sClusterConfig().ClusterEndpoint()
	if !m.conf.machineType().IsControlPlane() {
		return
	}
	secrets := k.secrets.of(kubernetesCAs(p), p.K8sAggregatorCAConfig().IssuingCA(), p.K8sServiceAccountConfig().IssuingKey(), endpoint)
	specs := map[string]podSpec{}
	define := func(r resource.Resource, name string, enabled bool, image string, extra map[string][]string) {
		m.put(r)
		if !enabled {
			return
		}
		spec := podSpec{name: name, image: image, args: flagset.Format(extra)}
		spec.version = podVersion{config: m.resourceVersion(r), secrets: secrets}
		if err := flagset.CheckKubernetes(name, spec.args); err != nil {
			spec.crashes, spec.cause = true, err.Error()
		} else if !m.imageRuns(image) {
			spec.crashes, spec.cause = true, "image "+image+" does not run"
		}
		spec.refused = flagset.OverridesReserved(name, extra)
		if m.atLeast("v1.14") && !spec.refused {
			spec.version.config = m.publishFinal(r)
		}
		if name == k8s.APIServerID {
			spec.version.etcdCAs = m.trustedEtcdCAs(p)
			// Talos versions these files together, so a scheduler change restarts the API server too.
			spec.version.configFiles = k.configFiles.of(p.K8sAdmissionControlPluginConfigs(), p.K8sAuditPolicyConfig().Configuration(),
				p.K8sAuthorizerConfigs(), m.resourceVersion(k8s.NewSchedulerConfig(k8s.SchedulerID)))
		}
		specs[name] = spec
	}

	scheduler := k8s.NewSchedulerConfig(k8s.SchedulerID)
	ss, sc := scheduler.TypedSpec(), p.K8sSchedulerConfig()
	ss.Enabled, ss.Image = sc.Enabled(), sc.Image()
	ss.ExtraArgs, ss.EnvironmentVariables = argValues[k8s.ArgValues](sc.ExtraArgs()), sc.Env()
	ss.ExtraVolumes, ss.Resources = extraVolumes(sc.ExtraVolumes()), podResources(sc.Resources())
	ss.Config = unstructured(sc.Config())
	define(scheduler, k8s.SchedulerID, ss.Enabled, ss.Image, sc.ExtraArgs())

	manager := k8s.NewControllerManagerConfig(k8s.ControllerManagerID)
	ms, mc := manager.TypedSpec(), p.K8sControllerManagerConfig()
	ms.Enabled, ms.Image = mc.Enabled(), mc.Image()
	ms.PodCIDRs, ms.ServiceCIDRs = prefixStrings(network.PodCIDRs()), prefixStrings(network.ServiceCIDRs())
	ms.ExtraArgs, ms.EnvironmentVariables = argValues[k8s.ArgValues](mc.ExtraArgs()), mc.Env()
	ms.ExtraVolumes, ms.Resources = extraVolumes(mc.ExtraVolumes()), podResources(mc.Resources())
	define(manager, k8s.ControllerManagerID, ms.Enabled, ms.Image, mc.ExtraArgs())

	api := k8s.NewAPIServerConfig(k8s.APIServerID)
	as, ac := api.TypedSpec(), p.K8sAPIServerConfig()
	as.Image, as.LocalPort, as.ServiceCIDRs = ac.Image(), ac.APIPort(), prefixStrings(network.ServiceCIDRs())
	as.ControlPlaneEndpoint, as.AdvertisedAddress = endpoint.String(), m.cfg.Address.String()
	as.EtcdServers = []string{"https://localhost:2379"}
	as.ExtraArgs, as.EnvironmentVariables = argValues[k8s.ArgValues](ac.ExtraArgs()), ac.Env()
	as.ExtraVolumes, as.Resources = extraVolumes(ac.ExtraVolumes()), podResources(ac.Resources())
	define(api, k8s.APIServerID, true, as.Image, ac.ExtraArgs())

	m.pods.configure(specs)
}

// publishFinal publishes the copy of a component's config from which 1.14 builds the pod, and
// returns its version.
func (m *Machine) publishFinal(r resource.Resource) string {
	final, source := r.DeepCopy(), r.Metadata()
	*final.Metadata() = resource.NewMetadata(source.Namespace(), source.Type(), k8s.FinalPrefix+source.ID(), resource.VersionUndefined)
	m.put(final)
	return m.resourceVersion(final)
}

// publishKubelet publishes the kubelet's spec and reports whether it has changed.
func (m *Machine) publishKubelet(p config.Provider) bool {
	r, kubelet := k8s.NewKubeletSpec(k8s.NamespaceName, k8s.KubeletID), p.K8sKubeletConfig()
	spec := r.TypedSpec()
	spec.Image, spec.ExpectedNodename = kubelet.Image(), m.hostname()
	spec.Args, spec.Config = flagset.Format(kubelet.ExtraArgs()), unstructured(kubelet.ExtraConfig())
	before := m.resourceVersion(r)
	m.put(r)
	return m.resourceVersion(r) != before
}

// resourceVersion returns the published version of a resource, or "" if it does not exist.
func (m *Machine) resourceVersion(r resource.Resource) string {
	found, err := m.st.Get(m.ctx, r.Metadata())
	if err != nil {
		return ""
	}
	return found.Metadata().Version().String()
}

// versionCounter stands in for the version of a resource that the simulator does not publish.
type versionCounter struct {
	content string
	version int
}

// of returns the version, incremented if the content differs from that of the previous call.
func (c *versionCounter) of(content ...any) string {
	data, _ := json.Marshal(content) // parts of a decoded config always encode
	if string(data) != c.content {
		c.content, c.version = string(data), c.version+1
	}
	return strconv.Itoa(c.version)
}

func argValues[T k8s.ArgValues | etcdres.ArgValues](args map[string][]string) map[string]T {
	if len(args) == 0 {
		return nil
	}
	out := make(map[string]T, len(args))
	for name, values := range args {
		out[name] = T(k8s.ArgValues{Values: values})
	}
	return out
}

func extraVolumes(mounts []configapi.VolumeMount) []k8s.ExtraVolume {
	var out []k8s.ExtraVolume
	for _, v := range mounts {
		out = append(out, k8s.ExtraVolume{Name: v.Name(), HostPath: v.HostPath(), MountPath: v.MountPath(), ReadOnly: v.ReadOnly()})
	}
	return out
}

func podResources(r configapi.Resources) k8s.Resources {
	return k8s.Resources{
		Requests: map[string]string{"cpu": r.CPURequests(), "memory": r.MemoryRequests()},
		Limits:   map[string]string{"cpu": r.CPULimits(), "memory": r.MemoryLimits()},
	}
}

func prefixStrings(prefixes []netip.Prefix) []string {
	var out []string
	for _, prefix := range prefixes {
		out = append(out, prefix.String())
	}
	return out
}
