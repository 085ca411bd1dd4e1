package talosrelease

import (
	"testing"
	_ "unsafe" // for go:linkname

	_ "github.com/siderolabs/talos/pkg/machinery/config/types" // registers the kinds
	"github.com/siderolabs/talos/pkg/machinery/gendata"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/mod/semver"
)

// The machinery exports no list of its kinds, and its JSON Schema lacks some.
//
//go:linkname machineryKinds github.com/siderolabs/talos/pkg/machinery/config/internal/registry.Kinds
func machineryKinds() []string

func TestTable_HasEveryDocumentKind(t *testing.T) {
	for _, kind := range machineryKinds() {
		assert.NotEmpty(t, Introduced(kind), "add %s to the table, as docs/dev/new-release.md describes", kind)
	}
	listed := 0
	for _, r := range releases {
		listed += len(r.kinds)
	}
	require.Equal(t, len(machineryKinds()), listed, "each kind of the machinery is in one row, and no other kind is")
}

func TestTable_RowsAreComplete(t *testing.T) {
	require.Equal(t, semver.MajorMinor(gendata.VersionTag), Newest)
	for name := Oldest; name != Untested; name = Offset(name, 1) {
		r := find(name)
		require.Equal(t, name, r.name)
		require.Equal(t, name, semver.MajorMinor(r.latest))
		require.Equal(t, name+".0", r.images[0].since)
		require.NoError(t, CheckKubernetes(r.latest, r.kubernetes))
	}
}

func TestEtcd(t *testing.T) {
	for version, want := range map[string]string{"": "", Untested + ".0": "", "v1.15.0": "v3.7", "v1.10.7": "v3.5", "v1.11.0-alpha.1": "v3.6", "v1.13.9": "v3.6", "v1.14.0": "v3.7"} {
		require.Equal(t, want, Etcd(version), version)
	}
}
