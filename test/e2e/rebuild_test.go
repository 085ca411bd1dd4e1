package e2e

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/secretbundle"
)

func TestLong_RebuildAWipedCluster(t *testing.T) {
	l := newLab(t, "127.0.187").brief()
	etcd := &restorable{world: l.world}
	etcd.put("/registry/previous")
	l.confirm("ichor backup now --follow")
	previous := regexp.MustCompile(`etcd-\d+T\S+`).FindAllString(l.run(0, "cd fleet; ichor backup list | sort"), -1)
	require.Contains(t, l.run(1, "cd fleet; ichor cluster bootstrap cp-1 --confirm prod"), "etcd still runs on cp-1")

	etcd.wipeAll(l.openBundle())
	out := l.run(1, "cd fleet; ichor approve --all --push")
	named := regexp.MustCompile(`(?m)^  (ichor approve cp-1 w-1 .*)`).FindStringSubmatch(out)
	require.NotNil(t, named, out)

	commands := l.remedyWith("ichor cluster bootstrap")
	l.confirm(named[1])
	l.paste(commands[1:]) // The first one approves cp-1, which is done.
	require.Contains(t, l.run(0, "cd fleet; ichor apply --yes; ichor status"), "Healthy: 2 of 2")
	require.False(t, etcd.has("/registry/previous"))

	last := previous[len(previous)-1]
	plan := l.run(0, "cd fleet; "+restoreNow+" --dry-run --verbose")
	require.NotContains(t, plan, last, "the default is a snapshot of the new cluster")
	require.Regexp(t, `keys, including .*\d namespaces?`, plan, "Kubernetes had written to it")
	require.Contains(t, l.run(0, "cd fleet; "+restoreNow+" --snapshot "+last), "the snapshot is of the previous cluster")
	require.True(t, etcd.has("/registry/previous"))
}

// openBundle decrypts the secrets that 'ichor init' has generated.
func (l laptop) openBundle() *secretbundle.Bundle {
	identities, err := sealed.LoadIdentities(strings.TrimSpace(l.run(0, "grep -rl ^AGE-SECRET-KEY ~ | head -n 1")))
	require.NoError(l.t, err)
	fleet, _ := schema.Load(os.DirFS(l.path("fleet")), []string{"."})
	bundle, err := reconcile.OpenBundle(fleet, fleet.Cluster("prod"), identities)
	require.NoError(l.t, err)
	return bundle
}
