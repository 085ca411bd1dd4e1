package migrate

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/validate"
)

const (
	typed = "apiVersion: v1alpha1\nkind: "
	// appendable ends a cluster with a list that add extends.
	appendable = "  patches:\n    all:\n    - inline: {machine: {sysctls: {a: b}}}\n"
)

func containerdEntry(content string) string {
	return "files: [{op: create, path: /etc/cri/conf.d/20-customization.part, content: '" + content + "'}]"
}

func (f files) add(patches ...string) files {
	for _, text := range patches {
		name := fmt.Sprintf("p%d.yaml", len(f))
		f[name] = text
		f["cluster.yaml"] += "    - file: " + name + "\n"
	}
	return f
}

func (f files) addForControlPlanes(patch string) files {
	f.add(patch)["cluster.yaml"] += "      when: " + onControlPlanes + "\n"
	return f
}

// migrateCleanly migrates installed machines, and requires that validation has no finding afterwards.
func (f files) migrateCleanly(t *testing.T) *Plan {
	t.Helper()
	for _, name := range []string{"cp-1.yaml", "w-1.yaml"} {
		f.replace(name, "approved: false", "approved: true\n  approvalDecision: {at: 2026-01-01T00:00:00Z, by: test}")
	}
	base := f.load(t)
	plan, err := f.migrate(t)
	require.NoError(t, err)
	result, err := validate.RenderChange(base, f.load(t), nil, nil)
	require.NoError(t, err)
	require.Empty(t, result.Findings)
	return plan
}

// effective is the oracle: the settings that a machine uses, read without package meaning.
type effective struct {
	labels, taints                       map[string]string
	maxPods                              string
	containerd, nameservers, authorizers []string
}

func effectiveOf(c config.Provider) *effective {
	e := &effective{labels: map[string]string{}, taints: map[string]string{}, maxPods: fmt.Sprint(c.K8sKubeletConfig().ExtraConfig()["maxPods"])}
	maps.Copy(e.labels, c.K8sNodeConfig().Labels())
	maps.Copy(e.taints, c.K8sNodeConfig().Taints())
	for _, part := range c.CRICustomizationConfigs() {
		e.containerd = append(e.containerd, part.Content())
	}
	for _, resolver := range c.NetworkResolverConfig().Resolvers() {
		e.nameservers = append(e.nameservers, resolver.Addr.String())
	}
	for _, authorizer := range c.K8sAuthorizerConfigs() {
		e.authorizers = append(e.authorizers, authorizer.Name())
	}
	return e
}

func (f files) effective(t *testing.T) map[string]*effective {
	configs, err := renderAll(f.load(t))
	require.NoError(t, err)
	return map[string]*effective{"cp-1": effectiveOf(configs["cp-1"]), "w-1": effectiveOf(configs["w-1"])}
}

func keepOnlyRole(entries map[string]string) {
	maps.DeleteFunc(entries, func(key, _ string) bool { return key != roleKey })
}

// steps are patches in each form, with what Talos documents for them. @ stands for the number n.
// An old-form deletion is valid alone, and invalid beside an annotation.
var steps = []struct {
	forms        []string
	controlPlane bool
	model        func(e *effective, n string)
}{
	{[]string{"machine: {nodeLabels: {l@: a}}", typed + "KubeNodeConfig\nlabels: {l@: a}"}, false,
		func(e *effective, n string) { e.labels["l"+n] = "a" }},
	{[]string{"machine: {nodeLabels: {$patch: delete}}", "machine: {nodeLabels: {$patch: delete}, nodeAnnotations: {a: b}}"}, false,
		func(e *effective, _ string) { keepOnlyRole(e.labels) }},
	{[]string{"machine: {nodeTaints: {t@: NoSchedule}}", typed + "KubeNodeConfig\ntaints: {t@: NoSchedule}"}, true,
		func(e *effective, n string) { e.taints["t"+n] = "NoSchedule" }},
	{[]string{"machine: {nodeTaints: {$patch: delete}}", "machine: {nodeTaints: {$patch: delete}, nodeAnnotations: {a: b}}"}, false,
		func(e *effective, _ string) { keepOnlyRole(e.taints) }},
	{[]string{"cluster: {allowSchedulingOnControlPlanes: true}"}, false,
		func(e *effective, _ string) { delete(e.taints, roleKey) }},
	{[]string{"cluster: {allowSchedulingOnControlPlanes: false}", typed + "KubeNodeConfig\ntaints: {" + roleKey + ": NoSchedule}"}, true,
		func(e *effective, _ string) { e.taints[roleKey] = "NoSchedule" }},
	{[]string{"machine: {kubelet: {extraConfig: {maxPods: @}}}", typed + "KubeletConfig\nconfig: {maxPods: @}",
		"machine: {kubelet: {extraConfig: {maxPods: @}, extraMounts: [{destination: /var/@, type: bind, source: /var/@}]}}"}, false,
		func(e *effective, n string) { e.maxPods = n }},
	{[]string{"machine: {kubelet: {extraConfig: {$patch: delete}}}"}, false,
		func(e *effective, _ string) { e.maxPods = fmt.Sprint(nil) }},
	{[]string{"machine: {" + containerdEntry("a = @") + "}", "machine: {nodeAnnotations: {a: b}, " + containerdEntry("a = @") + "}"}, false,
		func(e *effective, n string) { e.containerd = append(e.containerd, "a = "+n) }},
	{[]string{"machine: {network: {nameservers: [10.0.0.@]}}", typed + "ResolverConfig\nnameservers: [{address: 10.0.0.@}]"}, false,
		func(e *effective, n string) { e.nameservers = append(e.nameservers, "10.0.0."+n) }},
	{[]string{"cluster: {apiServer: {authorizationConfig: [{type: Webhook, name: h@, webhook: {timeout: 3s}}]}}",
		typed + "KubeAuthorizerConfig\nname: h@\ntype: Webhook\nwebhook: {timeout: 3s}"}, true,
		func(e *effective, n string) { e.authorizers = append(e.authorizers, "h"+n) }},
}

func TestPrepare_RandomMixedFormsKeepTheirMeaning(t *testing.T) {
	for seed := range uint64(2) {
		random := rand.New(rand.NewPCG(seed, 2))
		f := newFleet([]string{"v1.13", "v1.14"}[seed%2], appendable)
		f.migrateCleanly(t)
		want := f.effective(t)
		for n, chosen := range random.Perm(2 * len(steps)) { // Each step comes twice.
			step, number := steps[chosen/2], strconv.Itoa(100+n)
			patch := strings.ReplaceAll(step.forms[random.IntN(len(step.forms))], "@", number)
			t.Logf("seed %d: %s", seed, patch)
			step.model(want["cp-1"], number)
			if step.controlPlane {
				f.addForControlPlanes(patch)
			} else {
				f.add(patch)
				step.model(want["w-1"], number)
			}
			plan := f.migrateCleanly(t)
			require.Equal(t, want, f.effective(t))
			require.Equal(t, strings.Count(patch, "$patch"), strings.Count(fmt.Sprint(plan.Differences), "takes effect from now on"))
		}
	}
}

func TestPrepare_KeepsEarlierContainerdSettings(t *testing.T) {
	f := newFleet("v1.14", appendable)
	f.add("machine: {kubelet: {extraConfig: {maxPods: 140}}, " + containerdEntry("a = 1") + "}").migrateCleanly(t)
	f.add("machine: {nodeLabels: {rack: a}, " + containerdEntry("b = 2") + "}").migrateCleanly(t)
	require.Equal(t, []string{"a = 1", "b = 2"}, f.effective(t)["w-1"].containerd)
}

func TestPrepare_RefusesAnotherMeaningBesideNewForms(t *testing.T) {
	for want, patches := range map[string][]string{
		"would change KubeAuthorizerConfig.order (cp-1)": {"cluster: {apiServer: {authorizationConfig: [" +
			"{type: Node, name: node}, {type: Webhook, name: hook, webhook: {timeout: 3s}}, {type: RBAC, name: rbac}]}}"},
		// The old form appends to this list, and the new form replaces it.
		"would change ResolverConfig.searchDomains": {typed + "ResolverConfig\nsearchDomains: {domains: [a.example]}", "machine: {network: {searchDomains: [b.example]}}"},
		"would change machine.files": {typed + "EtcFileConfig\nname: nfsmount.conf\ncontents: a",
			"machine: {nodeLabels: {a: b}, files: [{op: overwrite, path: /etc/nfsmount.conf, permissions: 0o644, content: b}]}"},
		`repeats "/etc/cri/conf.d/20-customization.part"`: {"machine: {" + containerdEntry("a = 1") + "}", "machine: {" + containerdEntry("b = 2") + "}"},
	} {
		_, err := newFleet("v1.14", appendable).add(typed + "KubeletConfig\nconfig: {maxPods: 140}").add(patches...).migrate(t)
		require.ErrorContains(t, err, want)
	}
}

func TestPrepare_CausesNoNewFinding(t *testing.T) {
	newFleet("v1.13", appendable).add("machine: {"+containerdEntry("a = 1")+"}",
		"machine: {files: [{op: overwrite, path: /etc/nfsmount.conf, permissions: 0o644, content: b}, {op: create, path: /var/c, content: c}]}",
		`cluster: {network: {podSubnets: [10.244.0.0/16, "fd00:1::/104"], serviceSubnets: [10.96.0.0/12, "fd00:2::/112"]},
  controllerManager: {extraArgs: {node-cidr-mask-size-ipv6: "120"}}}`).migrateCleanly(t)
	newFleet("v1.7", appendable).migrateCleanly(t)

	// Validation tolerates this mistake only while it is unchanged.
	_, err := newFleet("v1.13", appendable).add("machine: {nodeTaints: {gpu: NoSchedule}}").migrate(t)
	require.ErrorContains(t, err, "error: node-restriction")

	plan, err := newFleet("v1.13", appendable).add("cluster: {proxy: {mode: ipvs}}").migrate(t)
	require.NoError(t, err)
	require.Contains(t, fmt.Sprint(plan.Differences), `Talos starts to warn of an unchanged setting: proxy mode "ipvs"`)
}

func TestPrepare_ConvertsDeletions(t *testing.T) {
	const taint, content = "KubeNodeConfig.taints." + roleKey, "CRICustomizationConfig/custom.content"
	entry := "machine: {" + containerdEntry("a = 1") + "}"
	const deleteEntry = "{path: /etc/cri/conf.d/20-customization.part, $patch: delete}"
	for name, c := range map[string]struct{ first, second, setting, want string }{
		"beside the older scheduling field": {"cluster: {allowSchedulingOnMasters: true}", "cluster: {allowSchedulingOnControlPlanes: {$patch: delete}}", taint, ""},
		"all labels":                        {"machine: {nodeLabels: {a: b}}", "machine: {nodeLabels: {$patch: delete}}", "KubeNodeConfig.labels.a", ""},
		"all taints":                        {"cluster: {allowSchedulingOnControlPlanes: false}", "machine: {nodeTaints: {$patch: delete}}", taint, "NoSchedule"},
		"all files":                         {entry, "machine: {files: {$patch: delete}}", content, ""},
		"one file":                          {entry, "machine: {files: [" + deleteEntry + "]}", content, ""},
		"replaced file":                     {entry, strings.NewReplacer("[", "["+deleteEntry+", ", "a = 1", "b = 2").Replace(entry), content, "b = 2"},
		"network":                           {"machine: {network: {searchDomains: [a.example]}}", "machine: {network: {$patch: delete}}", "ResolverConfig.searchDomains", ""},
		"section":                           {"cluster: {coreDNS: {disabled: true}}", "cluster: {coreDNS: {$patch: delete}}", "KubeCoreDNSConfig.enabled", "true"},
		"twice":                             {"machine: {features: {kubePrism: {enabled: false}}}", "machine: {features: {kubePrism: {$patch: delete}}}", "KubePrismConfig.port", ""},
		"authorizers": {"cluster: {apiServer: {authorizationConfig: [{type: Webhook, name: hook, webhook: {timeout: 3s}}]}}",
			"cluster: {apiServer: {authorizationConfig: {$patch: delete}}}", "KubeAuthorizerConfig.order", "[Node, RBAC]"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFleet("v1.13", forControlPlanes).with("p.yaml", c.first).add(c.second)
			f.migrateCleanly(t)
			require.Equal(t, c.want, f.settings(t, "cp-1").Get(c.setting))
		})
	}
}
