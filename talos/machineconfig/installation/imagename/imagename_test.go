package imagename

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestParse(t *testing.T) {
	id := strings.Repeat("ab", 32)
	for image, want := range map[string]Name{
		"factory.talos.dev/installer/" + id:                           {"factory.talos.dev", "metal", false, id},
		"factory.talos.dev/installer-secureboot/" + id + ":v1.14.0":   {"factory.talos.dev", "metal", true, id},
		"factory.talos.dev/nocloud-installer/" + id + "@sha256:" + id: {"factory.talos.dev", "nocloud", false, id},
		"registry.example:5000/talos/digital-ocean-installer/" + id:   {"registry.example:5000/talos", "digital-ocean", false, id},
		"ghcr.io/siderolabs/installer:v1.13.0":                        Default(),
	} {
		got, ok := Parse(image)
		require.True(t, ok, image)
		require.Equal(t, want, got, image)

		again, _ := Parse(got.String())
		require.Equal(t, want, again, image)
	}
}

func TestParse_CustomImages(t *testing.T) {
	for _, image := range []string{"", "registry.example/nocloud-installer:v1.14.0", "registry.example/talos/" + strings.Repeat("ab", 32)} {
		_, ok := Parse(image)
		require.False(t, ok, image)
	}
}
