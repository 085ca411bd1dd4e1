package schematic

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// These IDs are published by the Image Factory project (siderolabs/image-factory).
var published = map[string]string{
	"{}": "376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba",
	"# defaults\ncustomization: {bootloader: none, systemExtensions: {officialExtensions: []}}": "376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba",
	"customization:\n extraKernelArgs:\n - 'noapic'\n - nolapic":                                "9cba8e32753f91a16c1837ab8abf356af021706ef284aef07380780177d9a06c",
	"customization: {meta: [{value: foo, key: 0xa}]}":                                           "d308a2a5ee2277bed5fbaa104fcbc8d59122abfa737df987a95b4ca763459a7f",
	"customization: {secureboot: {includeWellKnownCertificates: true}}":                         "fa8e05f142a851d3ee568eb0a8e5841eaf6b0ebc8df9a63df16ac5ed2c04f3e6",
	"customization: {diskImage: {sectorSize: 4096}}":                                            "92833e9ddd9bb9e11b2464fa5525429f01866306d52ebd882ee08d7918f6d1ea",
	"overlay: {name: rpi_generic, image: siderolabs/sbc-raspberrypi}":                           "ee21ef4a5ef808a9b7484cc0dda0f25075021691c8c09a276591eedb638ea1f9",
}

func TestID(t *testing.T) {
	for text, want := range published {
		id, err := ID([]byte(text))
		require.NoError(t, err, text)
		require.Equal(t, want, id, text)
	}
}

func TestID_InvalidInput(t *testing.T) {
	for text, want := range map[string]string{
		"":            "it is empty",
		"---\n":       "it is empty",
		"{}\n---\n{}": "more than one",
		"customization:\n  secureboot: {keys: a}": "line 2: field keys not found$",
		"customization: {meta: [{key: 256}]}":     "line 1: .*256",
		"customization: {secureboot: {a:b}}":      "line 1: unknown field; the key is not shown",
		"customization: {bootloader: lilo}":       "bootloader must be",
		strings.Repeat("#", MaxSize+1):            "larger than",
	} {
		_, err := ID([]byte(text))
		require.Error(t, err, want)
		require.Regexp(t, want, err.Error())
	}
}

// A YAML library that quotes or wraps differently would change IDs, and so upgrade machines.
func TestNormalize_IsStable(t *testing.T) {
	text := `customization:
    embeddedMachineConfiguration: |
        a: b
    extraKernelArgs:
        - -console
        - console=ttyS0,115200
        - '{"a": 1}'
        - 'yes'
        - "1"
        - ` + strings.Repeat("long ", 40) + "line\n"
	encoded, err := normalize([]byte(text))
	require.NoError(t, err)
	require.Equal(t, text, string(encoded))
}
