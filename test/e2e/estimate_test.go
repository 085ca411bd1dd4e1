package e2e

import (
	"encoding/json"
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/talossim"
)

// TestEstimates is part of `make bench`, and prints its results like a benchmark. It compares the
// plan's estimate with the duration of 'ichor apply', converted to real speed.
func TestEstimates(t *testing.T) {
	if flag.Lookup("test.bench").Value.String() == "" {
		t.Skip("run `make bench ONLY=Estimate`")
	}
	const scale = 5 // A faster one would give too much weight to the host's own work.
	l := newLaptop(newMachines(t, talossim.Options{First: "127.0.136.1", ControlPlanes: 3, Workers: 1, TimeScale: scale})).brief()
	l.env = append(l.env, fmt.Sprint("ICHOR_TIME_SCALE=", scale))
	l.run(0, `mkdir ~/.ssh; ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519
ichor init fleet --cluster prod --endpoint https://127.0.136.1:6443 --talos-version v1.13.6 --kubernetes-version v1.35.2 --approve --save-config --commit \
    --control-plane cp-1=127.0.136.1 --control-plane cp-2=127.0.136.2 --control-plane cp-3=127.0.136.3 --worker w-1=127.0.136.4`)
	const cluster = " clusters/prod/cluster.yaml; git commit -qam change"
	for _, change := range []struct{ name, script string }{
		{"create", "true"},
		{"live", addSysctl},
		{"talos", "sed -i s/v1.13.6/v1.13.7/" + cluster},
		{"kubernetes", "sed -i s/v1.35.2/v1.36.2/" + cluster},
	} {
		l.run(0, "cd fleet; "+change.script)
		var report struct {
			Clusters []struct{ EstimatedSeconds int }
		}
		require.NoError(t, json.Unmarshal([]byte(l.run(0, "cd fleet; ichor plan --live -o json 2>/dev/null")), &report))
		began := time.Now()
		t.Log(l.run(0, "cd fleet; ichor apply --yes"))
		fmt.Printf("BenchmarkEstimates/%s 1 %.0f s-virtual %d s-estimated\n", change.name, scale*time.Since(began).Seconds(), report.Clusters[0].EstimatedSeconds)
	}
}
