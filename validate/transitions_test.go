package validate_test

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
)

// version is a fleet with one installed control plane. Its encrypted patch, if any, comes last.
type version struct{ patch, encrypted, spec, allowed, talos, address string }

func (v version) fleet(t *testing.T) *schema.Fleet {
	t.Helper()
	cluster := strings.Replace(configsCluster, "{name: prod}", fmt.Sprintf("{name: prod, annotations: {ichor.maesh.dev/allow-change: %q}}", v.allowed), 1)
	if v.talos != "" {
		cluster = strings.Replace(cluster, "v1.13.6", v.talos, 1)
	}
	if v.encrypted != "" {
		cluster += "    - file: secret.age\n"
	}
	fleet, problems := schema.Load(fstest.MapFS{
		"c/cluster.yaml": {Data: []byte(cluster + "  " + v.spec)}, "c/secrets.age": {Data: []byte("x")},
		"c/patch.yaml": {Data: []byte(v.patch)}, "c/secret.age": {Data: []byte(v.encrypted)},
		"c/cp-1.yaml": {Data: []byte(strings.NewReplacer("NAME.example.com", cmp.Or(v.address, "cp-1.example.com"), "NAME", "cp-1", "ROLE", "controlplane").Replace(configsMachine) + "  approved: true\n")},
	}, []string{"."})
	require.Empty(t, problems)
	return fleet
}

// findingsOf validates the last version against the others, oldest first, and returns one line for each finding.
func findingsOf(t *testing.T, identities *sealed.Identities, versions ...version) string {
	t.Helper()
	var fleets []*schema.Fleet
	for _, v := range slices.Backward(versions) {
		fleets = append(fleets, v.fleet(t))
	}
	var base *schema.Fleet
	if len(fleets) > 1 {
		base = fleets[1]
	}
	history := func(...string) iter.Seq[*schema.Fleet] { return slices.Values(fleets[min(2, len(fleets)):]) }
	rendering, err := validate.RenderChange(base, fleets[0], identities, history)
	require.NoError(t, err)
	var lines []string
	for _, f := range rendering.Findings {
		lines = append(lines, fmt.Sprintf("%s %s: %s", f.Severity, f.Rule, f.Message))
	}
	return strings.Join(lines, "\n")
}

func keys(list string) string {
	return "{apiVersion: v1alpha1, kind: VolumeConfig, name: EPHEMERAL, encryption: {provider: luks2, keys: [" + list + "]}}"
}

func TestRenderChange_Transitions(t *testing.T) {
	const nodeID, tpm = "{slot: 0, nodeID: {}}", "{slot: 1, tpm: {}}"
	moved := version{spec: "network: {podSubnets: [10.200.0.0/16]}"}
	allowed := version{spec: moved.spec, allowed: "pod-network"}
	const pinned = "machine: {install: {image: 'example.com/installer:v1.13.6'}}"
	for name, tt := range map[string]struct {
		versions []version
		want     string
	}{
		"every key replaced": {[]version{{patch: keys(nodeID)}, {patch: keys(tpm)}}, `error dangerous-change: cp-1: every encryption key of VolumeConfig/EPHEMERAL .*`},
		"a key added":        {[]version{{patch: keys(nodeID)}, {patch: keys(nodeID + ", " + tpm)}}, ``},
		"network that held a control plane": {[]version{{address: "10.99.1.11"}, {address: "10.99.1.11", spec: "network: {serviceSubnets: [172.20.0.0/16]}"}},
			`warning dangerous-change: .*applied if etcd has never started.*`},
		"new pod network":  {[]version{{}, moved}, `error dangerous-change: .*podSubnets changes.*allow-change: pod-network'`},
		"allowed":          {[]version{{}, allowed}, ``},
		"allowed long ago": {[]version{{allowed: "pod-network"}, allowed}, `warning dangerous-change: .* of an earlier commit allows this: .*`},
		"already made":     {[]version{moved, {spec: moved.spec, patch: "machine: {sysctls: {a: b}}"}}, ``},
		"reverted":         {[]version{{}, moved, {}}, `warning dangerous-change: .*reverts an earlier change.*`},
		"an issuer reverted": {[]version{{}, {patch: "cluster: {apiServer: {extraArgs: {service-account-issuer: 'https://typo'}}}"}, {}},
			`warning \S+: .*this reverts an earlier change, .* the API server would reject.*`},

		"a new cluster":    {[]version{moved}, ``},
		"pinned installer": {[]version{{patch: pinned}, {patch: pinned, talos: "v1.13.7"}}, `error dead-field: spec.talosVersion of prod is overridden.*`},
		"raised contract": {[]version{{talos: "v1.14.1", spec: "contract: v1.13"}, {talos: "v1.14.1", spec: "contract: v1.14"}},
			`warning dangerous-change: .*workloadIsolation is turned on.*\nwarning dangerous-change: .*EPHEMERAL is now mounted.*\n` +
				`warning contract-change: .* of FilesystemTrimConfig, KubeAPIServerConfig, KubeAuthenticationConfig, SecurityProfileConfig,? (and )?VolumeConfig; .*'ichor migrate prod --contract v1.14'`},
	} {
		t.Run(name, func(t *testing.T) { require.Regexp(t, "^"+tt.want+"$", findingsOf(t, nil, tt.versions...)) })
	}
}

func TestRenderChange_WithoutTheIdentity(t *testing.T) {
	const (
		oldForm    = "cluster: {apiServer: {extraArgs: {event-ttl: 2h}}}"
		wrongValue = "machine: {network: {interfaces: [{interface: eth0, addresses: [10.0.0.300/24]}]}}"
		noKey      = "{apiVersion: v1alpha1, kind: WireguardConfig, name: wg0, listenPort: 51820}"
	)
	_, secret := sealedFor(t, []byte("unread"))
	_, other := sealedFor(t, []byte("unread"))
	with := func(patch string) version { return version{patch: patch, encrypted: secret} }
	newForm := func(patch string) version {
		return version{patch: patch, encrypted: secret, talos: "v1.14.1", spec: "contract: v1.14"}
	}
	for name, tt := range map[string]struct {
		versions []version
		want     string
	}{
		"unknown field":              {[]version{with("machine: {sysctlz: {}}")}, `error config: .*unknown field machine.sysctlz.*`},
		"both forms":                 {[]version{newForm(oldForm)}, `error config: .*moved to KubeAPIServerConfig.extraArgs; run 'ichor migrate prod'.*`},
		"a field without a document": {[]version{newForm("machine: {kubelet: {extraMounts: [{destination: /var/a, type: bind, source: /var/a}]}}\n---\n" + noKey)}, ``},
		"both forms in the base":     {[]version{newForm(oldForm), newForm(oldForm)}, `warning config: .*`},
		"new wrong value":            {[]version{with(""), with(wrongValue)}, `error config: .*10.0.0.300/24.*`},
		"wrong value, no base":       {[]version{with(wrongValue)}, `warning config: .*unless an encrypted patch corrects this\)`},
		"wrong value in the base":    {[]version{with(wrongValue), with(wrongValue)}, ``},
		"with another secret":        {[]version{with(""), {patch: wrongValue, encrypted: other}}, `warning config: .*`},
		"missing value":              {[]version{with(noKey)}, ``},
		"new missing value":          {[]version{with(""), with(noKey)}, `warning config: .*`},
		"deletes what is unknown":    {[]version{with("machine: {sysctls: {a: {$patch: delete}}}")}, ``},
		"new file outside /var":      {[]version{with(""), with("machine: {files: [{op: create, path: /etc/a}]}")}, `error machine-files: .*`},
		"new pod network":            {[]version{with(""), with("cluster: {network: {podSubnets: [10.200.0.0/16]}}")}, `error dangerous-change: .*`},
		"a key may be encrypted":     {[]version{with(keys("{slot: 0, nodeID: {}}")), with(keys("{slot: 0, tpm: {}}"))}, `warning dangerous-change: .*unless an encrypted patch keeps a key.*`},
		"a value becomes a secret":   {[]version{{patch: "cluster: {network: {podSubnets: [10.200.0.0/16]}}"}, with("")}, ``},
	} {
		t.Run(name, func(t *testing.T) { require.Regexp(t, "^"+tt.want+"$", findingsOf(t, nil, tt.versions...)) })
	}
}

func TestRenderChange_EncryptedPatchGarblesNoOtherError(t *testing.T) {
	identities, secret := sealedFor(t, []byte("{apiVersion: v1alpha1, kind: RegistryAuthConfig, name: r.example, username: kube-robot, password: already-config}"))
	require.Contains(t, findingsOf(t, identities, version{patch: "machine: {network: {hostname: a}}", encrypted: secret}),
		"hostname is already set in v1alpha1 config")
}
