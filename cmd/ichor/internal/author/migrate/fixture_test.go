package migrate

import (
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/test/support/fleettest"
)

var (
	key    = fleettest.NewKey()
	bundle = fleettest.Bundle()
)

// files is a fleet by file name.
type files map[string]string

// newFleet declares cp-1 and w-1 on Talos 1.14. spec is added to the cluster's.
func newFleet(contract, spec string) files {
	cluster := fleettest.Cluster("prod", fleettest.ID(bundle), "10.0.0.10", 1)
	return files{
		"cluster.yaml":   strings.NewReplacer("v1.13.6", "v1.14.1", "contract: v1.13", "contract: "+contract).Replace(cluster) + spec,
		"cp-1.yaml":      fleettest.Machine("prod", "cp-1", "10.0.0.11", "4c4c4544-0039-3310-8052-b4c04f4a3251", time.Time{}),
		"w-1.yaml":       fleettest.Machine("prod", "w-1", "10.0.0.21", "4c4c4544-0039-3310-8052-b4c04f4a3252", time.Time{}),
		"secrets.age":    key.EncryptBundle(bundle),
		"recipients.txt": key.Recipient().String(),
	}
}

func (f files) with(name, text string) files {
	f[name] = text
	return f
}

func (f files) replace(name, old, text string) files {
	return f.with(name, strings.Replace(f[name], old, text, 1))
}

func (f files) load(t *testing.T) *schema.Fleet {
	t.Helper()
	tree := fstest.MapFS{}
	for name, text := range f {
		tree[name] = &fstest.MapFile{Data: []byte(text)}
	}
	fleet, problems := schema.Load(tree, []string{"."})
	require.Empty(t, problems)
	return fleet
}

// migrate applies the plan to the files, unless it is refused.
func (f files) migrate(t *testing.T) (*Plan, error) {
	t.Helper()
	return f.migrateTo(t, "v1.14")
}

func (f files) migrateTo(t *testing.T, contract string) (*Plan, error) {
	t.Helper()
	fleet := f.load(t)
	plan, err := Prepare(fleet, fleet.Cluster("prod"), contract, key.Identities)
	if err != nil {
		return nil, err
	}
	for _, file := range plan.Files {
		f[file.Name] = string(file.Data)
	}
	return plan, nil
}

func (f files) plain(t *testing.T, name string) string {
	t.Helper()
	text, _, err := key.Identities.Open(name, []byte(f[name]))
	require.NoError(t, err)
	return string(text)
}

func renderAll(fleet *schema.Fleet) (map[string]config.Provider, error) {
	e := &editor{cluster: fleet.Cluster("prod"), identities: key.Identities, bundle: bundle}
	return e.renderAll(fleet)
}
