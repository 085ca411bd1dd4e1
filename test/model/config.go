package model

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"

	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/addressing"
	"ichor.maesh.dev/talos/machineconfig/canonical"
	"ichor.maesh.dev/talos/machineconfig/meaning"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/support/uplink"
)

// Keys that have an effect wherever they appear in a config.
const (
	SettingRefused  = "soak.refused"   // fails validation
	SettingLocksOut = "soak.locks-out" // makes the machine unreachable
	// SettingHidesKubelet drops connections to the kubelet in a way that no firewall rule shows.
	SettingHidesKubelet = "soak.hides-kubelet"
	SettingStopsBoot    = "soak-stops-boot"
	FlagStopsAPIServer  = "soak-stops-apiserver"
	// FlagRemovedIn136 stops only an API server of Kubernetes 1.36.
	FlagRemovedIn136 = "soak-removed-flag"
	// FlagDialsHostnames keeps an API server from the kubelets of other machines, whose names do not resolve.
	FlagDialsHostnames = "soak-dials-hostnames"
	FlagStopsKubelet   = "soak-stops-kubelet"
	FlagStopsEtcd      = "soak-stops-etcd" // read at boot only, before Talos 1.15
)

// Config is an immutable machine config. An opaque one has only a digest.
type Config struct {
	Bytes    []byte
	Provider config.Provider
	Digest   string
	Images   render.Images

	// apiServer changes when the API server's pod must restart.
	apiServer               string
	talosCAs, kubernetesCAs []string
	// etcdSpec changes when etcd must restart. etcdCAs has the issuing CA first.
	etcdSpec string
	etcdCAs  []string
	// address is the static address, if any.
	address string
	// vip is the virtual IP, if any.
	vip  string
	zone string
	// vipLink is the link of the virtual IP, and endpointHost the host of the cluster endpoint.
	vipLink, endpointHost string
	// nodeSubnets and etcdSubnets select the addresses of the kubelet and etcd.
	nodeSubnets, etcdSubnets []string
	uplink                   uplink.Uplink
	// hurt is what it does to pods, or "".
	hurt string
	// labels are those that Talos gives its Node, as KEY=VALUE.
	labels []string
	// taints are those that its Node is created with.
	taints     []string
	lines      []string
	blackholes []netip.Prefix
	volumes    []talos.Volume
	settings   sync.Map // caches Has
	// noRoom is set with SettingNoRoom, and refusesPods with FlagRefusesPods.
	noRoom, refusesPods bool
	newPods             newPodSettings
}

var parsedConfigs sync.Map // Tests apply the same configs many times.

// ParseConfig reads a config as Talos does.
func ParseConfig(data []byte) (*Config, error) {
	key := sha256.Sum256(data)
	if known, ok := parsedConfigs.Load(key); ok {
		return known.(*Config), nil
	}
	provider, err := configloader.NewFromBytes(data)
	if err != nil {
		return nil, err
	}
	digest, err := canonical.Digest(provider)
	if err != nil {
		return nil, err
	}
	parsed := &Config{Bytes: data, Provider: provider, Digest: digest, apiServer: fmt.Sprint(provider.K8sAPIServerConfig().ExtraArgs())}
	parsed.Images = render.ImagesOf(provider)
	parsed.talosCAs, parsed.kubernetesCAs = secretbundle.CAsOf(provider, secretbundle.AuthorityTalos), secretbundle.CAsOf(provider, secretbundle.AuthorityKubernetes)
	// Talos versions the files of the API server and the scheduler together.
	parsed.apiServer += fmt.Sprint(parsed.Images.APIServer, parsed.Images.Scheduler, parsed.kubernetesCAs)
	for _, link := range provider.NetworkCommonLinkConfigs() {
		for _, address := range link.Addresses() {
			parsed.address = address.Address().Addr().String()
		}
	}
	for _, vip := range addressing.VirtualIPs(provider) {
		parsed.vip = vip
	}
	for _, route := range provider.NetworkBlackholeRouteConfigs() {
		if network, err := netip.ParsePrefix(route.Name()); err == nil {
			parsed.blackholes = append(parsed.blackholes, network)
		}
	}
	parsed.readEtcd()
	parsed.readVolumes()
	parsed.readScheduling()
	parsed.readHurt()
	parsed.readPaths()
	for line := range strings.Lines(string(data)) {
		parsed.lines = append(parsed.lines, strings.TrimPrefix(strings.TrimSpace(line), "- "))
	}
	parsedConfigs.Store(key, parsed)
	return parsed, nil
}

// Lines returns the config's lines without their indentation. Callers must not change them.
func (c *Config) Lines() []string {
	if c == nil {
		return nil
	}
	return c.lines
}

// Has reports whether the config contains the key.
func (c *Config) Has(key string) bool {
	if c == nil {
		return false
	}
	found, known := c.settings.Load(key)
	if !known {
		found = bytes.Contains(c.Bytes, []byte(key+":"))
		c.settings.Store(key, found)
	}
	return found.(bool)
}

// LockedOut reports whether an active config makes the machine unreachable.
func (m *Machine) LockedOut() bool {
	needed := SettingFor(m.Schematic)
	return m.Active.Has(SettingLocksOut) || m.unaddressed() || m.awaitsCertificate() || needed != "" && m.Active != nil && !m.Active.Has(needed)
}

// validate returns the config of a request that Talos would accept.
func (m *Machine) validate(request talos.ApplyRequest) (*Config, error) {
	if m.Cluster.scripted {
		return &Config{Digest: string(request.Config)}, nil
	}
	parsed, err := ParseConfig(request.Config)
	switch {
	case err != nil:
		return nil, refusal("failed to parse config: " + err.Error())
	case parsed.Has(SettingRefused):
		return nil, refusal("failed to validate config: " + SettingRefused + " is no setting")
	case m.GoingDown():
		return nil, refusal("the machine is " + m.Stage)
	case m.Stage != StageMaintenance && m.Active.Digest != parsed.Digest && request.Mode != talos.ApplyStaged && m.Version < "v1.14": // Later versions accept anything.
		if needs, why, err := meaning.NeedsReboot(m.Active.Provider, parsed.Provider); err != nil || needs {
			m.LoggedConfigs = append(m.LoggedConfigs, string(m.Active.Bytes), string(parsed.Bytes))
			return nil, refusal(fmt.Sprintf("this config change can't be applied in immediate mode: %v", why))
		}
	}
	return parsed, nil
}

func (m *Machine) apply(c *Config, request talos.ApplyRequest) {
	defer m.followAddress()
	switch {
	case m.Stage == StageMaintenance:
		m.Enter(StageMaintenance, m.Delay("taking", time.Second, 5*time.Second), func() { m.install(c) })
	case request.Mode == talos.ApplyTry:
		m.BeforeTry = cmp.Or(m.BeforeTry, m.Active)
		m.Active, m.tryEnds = c, m.now().Add(cmp.Or(request.TryFor, time.Minute))
	case request.Mode == talos.ApplyNoReboot:
		m.activate(c)
		m.Persistent, m.BeforeTry, m.PersistentShown = c, nil, true
	case request.Mode == talos.ApplyStaged:
		m.Persistent, m.BeforeTry, m.PersistentShown = c, nil, true // A tried config stays active.
	}
}
