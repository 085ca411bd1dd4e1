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
