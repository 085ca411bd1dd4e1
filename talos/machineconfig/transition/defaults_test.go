package transition_test

import (
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/talos/machineconfig/meaning"
	"ichor.maesh.dev/talos/machineconfig/transition"
)

func TestOfUpgrade_NamesNTS(t *testing.T) {
	for name, test := range map[string]struct {
		from, to, time string
		warns          bool
	}{
		"the default":    {"v1.13.6", "v1.14.1", "", true},
		"a server":       {"v1.13.6", "v1.14.1", ", time: {servers: [10.0.0.1]}", false},
		"a boot timeout": {"v1.13.6", "v1.14.1", ", time: {bootTimeout: 2m}", false},
		"disabled":       {"v1.13.6", "v1.14.1", ", time: {disabled: true}", false},
		"before":         {"v1.12.6", "v1.13.6", "", false},
		"after":          {"v1.14.0", "v1.14.1", "", false},
	} {
		config, err := configloader.NewFromBytes([]byte("{version: v1alpha1, machine: {type: worker" + test.time + "}}"))
		require.NoError(t, err)
		found := transition.OfUpgrade(test.from, test.to, meaning.Of(config), meaning.Of(config))
		require.Equal(t, test.warns, len(found) == 1 && found[0].Name == "nts", name)
	}
}

func TestOfUpgrade_NamesTheDefaultsOf115(t *testing.T) {
	const main = "{version: v1alpha1, machine: {type: controlplane}, cluster: {}}"
	const ipvs = "{version: v1alpha1, machine: {type: controlplane}, cluster: {proxy: {mode: ipvs}}}"
	document := func(text string) string { return "\n---\n{apiVersion: v1alpha1, kind: " + text + "}" }
	containerd := func(content string) string {
		return main + document(`CRICustomizationConfig, name: a, content: "`+content+`"`)
	}
	multipathd := main + document("ExtensionServiceConfig, name: multipathd, environment: [A=b]")
	for text, want := range map[string]string{
		main: "",
		ipvs: "ipvs",
		ipvs + document("KernelModuleConfig, name: ip_vs"):           "",
		main + document("KubeProxyConfig, config: {mode: ipvs}"):     "ipvs",
		containerd(`[metrics]\n  address = 'a'`):                     "containerd-config",
		containerd(`[debug]\n  level = 'info'\n  address = 'a'`):     "containerd-config",
		containerd(`[debug]\n  level = 'info'\n[a]\n address = 'a'`): "",
		multipathd: "multipath",
		multipathd + document("EtcFileConfig, name: multipath.conf, contents: a"): "",
	} {
		config, err := configloader.NewFromBytes([]byte(text))
		require.NoError(t, err)
		got := ""
		for _, danger := range transition.OfUpgrade("v1.14.9", "v1.15.0", meaning.Of(config), meaning.Of(config)) {
			got += danger.Name
		}
		require.Equal(t, want, got, text)
	}
}
