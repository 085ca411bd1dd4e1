package render

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
)

// withPatches renders a plain and an encrypted patch at the contract of testCluster.
func withPatches(t *testing.T, options Options, plain, encrypted string) *Rendered {
	t.Helper()
	s := newSealer(t)
	machine := testMachine("cp-1")
	machine.Spec.Patches = []schema.Patch{{File: "plain.yaml"}, {File: "patch.age"}}
	options.Identities = s.identities
	options.Read = repository(map[string]string{"clusters/prod/machines/plain.yaml": plain, "clusters/prod/machines/patch.age": s.seal(t, encrypted)})
	return renderMachine(t, testCluster(), machine, options)
}

func TestDiff_ShowsPlainItemsBesideEncryptedOnes(t *testing.T) {
	const encrypted = "machine: {certSANs: [private.example], files: [{op: create, path: /var/private, permissions: 0o600, content: x}]}"
	before := withPatches(t, Options{}, "machine: {certSANs: [old.example.com]}", encrypted)
	wanted := withPatches(t, Options{}, "machine: {certSANs: [new.example.com], files: [{op: create, path: /var/open, permissions: 0o644, content: nconnect=16}]}", encrypted)
	diff, err := DiffSince(before.Config, wanted, before)
	require.NoError(t, err)
	for _, plain := range []string{"- old.example.com", "- new.example.com", "path: /var/open", "content: nconnect=16", "op: create"} {
		require.Contains(t, diff, plain)
	}
	require.NotContains(t, diff, "private")
}

// The values are short or ordinary, so that only their origin hides them.
func TestDiff_HidesEarlierValuesOfAnEncryptedPatch(t *testing.T) {
	const plain = "machine: {certSANs: [open.example], nodeAnnotations: {owner: admin}}"
	earlier := withPatches(t, Options{}, plain, "machine: {certSANs: [q7x], env: {PASSWORD: admin}, sysctls: {a: walrus}}")
	later := withPatches(t, Options{}, plain, "machine: {certSANs: [w8z], env: {PASSWORD: root}, sysctls: {a: badger}}")
	removed := withPatches(t, Options{}, plain, "machine: {}")
	const values = `q7x|w8z|walrus|badger|PASSWORD: [a-z]`
	for name, sides := range map[string][2]*Rendered{
		"changed, without a base": {later, nil}, "changed since the base": {later, earlier}, "changed before the base": {later, later},
		"removed, without a base": {removed, nil}, "removed since the base": {removed, earlier},
	} {
		diff, err := DiffSince(earlier.Config, sides[0], sides[1])
		require.NoError(t, err)
		require.Regexp(t, `(?m)^- +a: \(hidden`, diff, name)
		require.NotRegexp(t, values, diff, name)
	}
	diff, err := DiffShowingUnknown(earlier.Config, later, earlier)
	require.NoError(t, err)
	require.NotRegexp(t, values, diff, "Git has these values")
}

func TestRedacted_HidesEncryptedValuesThatRenderingChanges(t *testing.T) {
	rendered := withPatches(t, Options{Running: Versions{Kubelet: "v1.36.1"}}, "machine: {}",
		"machine: {kubelet: {image: 'walrus/kubelet:v1.36.2'}, time: {bootTimeout: 4321s}}")
	require.Regexp(t, `(?s)walrus/kubelet:v1.36.1.*1h12m1s`, string(rendered.Bytes))
	text, err := rendered.Redacted()
	require.NoError(t, err)
	require.NotRegexp(t, "walrus|1h12m1s", text)
}

func TestUnknownSecrets_OmitsOrdinaryWords(t *testing.T) {
	wanted := renderMachine(t, testCluster(), testMachine("cp-1"), Options{})
	active := patchedBy(t, wanted.Config, "machine: {env: {MODE: tailscale, PASSWORD: swordfish}}")
	secrets, err := UnknownSecrets(active, wanted)
	require.NoError(t, err)
	require.Equal(t, []string{"swordfish"}, secrets)
}

func TestSettings_Redact(t *testing.T) {
	rendered := withPatches(t, Options{}, "machine: {env: {A: groups}}",
		"machine: {env: {B: 'https://sso.private.example/realm', C: groups, D: cgroups, E: 'fd00:0:0::/48', F: walrus.example}}")
	settings := Settings{hidden: rendered.hidden}
	for value, want := range map[string]string{
		"https://192.0.2.110:6443":         "https://192.0.2.110:6443",
		"groups":                           "groups",
		"https://sso.private.example:6443": "https://(hidden):6443",
		"10.0.0.0/8, fd00::/48":            "10.0.0.0/8, (hidden)",
		"walrus":                           "(hidden)",
	} {
		require.Equal(t, want, settings.Redact(value))
	}
}

func TestSettings_RedactShowsPublicValues(t *testing.T) {
	rendered := withPatches(t, Options{}, "machine: {env: {A: time.example.com}}",
		"machine: {certSANs: [time.example.com, kube-system, cluster.local, 198.51.100.1]}")
	settings := Settings{hidden: rendered.hidden}
	for _, value := range []string{"time.example.com", "kube-system", "svc.cluster.local", "198.51.100.12"} {
		require.Equal(t, value, settings.Redact(value))
	}
	require.Equal(t, "(hidden)", settings.Redact("198.51.100.1"))
}

func TestRender_HidesOnlyWhatTalosQuotes(t *testing.T) {
	const notes = "machine: {env: {NOTE: 'the private key is base64 data, and the subnet of walrus is valid'}}\n---\n"
	for patch, want := range map[string]string{
		notes + "apiVersion: v1alpha1\nkind: WireguardConfig\nname: wg0\nprivateKey: mistyped!": "wireguard private key is invalid: illegal base64 data",
		"machine: {env: {NOTE: a valid subnet}, kubelet: {nodeIP: {validSubnets: [walrus]}}}":   `subnet is not valid: "(hidden)"`,
		"machine: {kubelet: {nodeIP: {validSubnets: [subnet]}}}":                                `subnet is not valid: "(hidden)"`,
	} {
		s := newSealer(t)
		machine := testMachine("cp-1")
		machine.Spec.Patches = []schema.Patch{{File: "patch.age"}}
		read := repository(map[string]string{"clusters/prod/machines/patch.age": s.seal(t, patch)})
		_, err := Render(testCluster(), machine, testBundle(), Options{Identities: s.identities, Read: read})
		require.ErrorContains(t, err, want)
		require.NotRegexp(t, "walrus|mistyped", err.Error())
	}
}
