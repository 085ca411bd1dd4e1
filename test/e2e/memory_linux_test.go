package e2e

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"ichor.maesh.dev/internal/yaml/yamllimit"
	"ichor.maesh.dev/schema/initialmanifest"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/support/tier"
)

// procFile returns a file of a process, or nothing if the process has exited.
func procFile(pid, name string) string {
	data, _ := os.ReadFile(filepath.Join("/proc", pid, name))
	return string(data)
}

func statusBytes(pid, field string) int64 {
	_, value, _ := strings.Cut(procFile(pid, "status"), field+":")
	var kib int64
	_, _ = fmt.Sscan(value, &kib)
	return kib << 10
}

// memoryUse returns a field of the agent's memory plus its children's anonymous memory. Children
// share the executable, and the snapshots that they map are reclaimable page cache.
func memoryUse(pid, field string) int64 {
	total := statusBytes(pid, field)
	processes, _ := os.ReadDir("/proc")
	for _, process := range processes {
		child := process.Name()
		// Until it calls exec, a child reports its parent's command line and memory.
		if strings.Contains(procFile(child, "status"), "\nPPid:\t"+pid+"\n") && procFile(child, "cmdline") != procFile(pid, "cmdline") {
			total += statusBytes(child, "RssAnon")
		}
	}
	return total
}

// requireWithinLimit samples the pod's memory while work runs, and returns the peak. The field
// is VmRSS, or RssAnon to leave out the executable, whose pages the kernel can reclaim.
func (p pod) requireWithinLimit(what, field string, work func()) int64 {
	p.t.Helper()
	ctx, cancel := context.WithCancel(p.t.Context())
	defer cancel()
	result := make(chan int64, 1)
	go func() {
		pid := fmt.Sprint(p.cmd.Process.Pid)
		var peak int64
		for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
			peak = max(peak, memoryUse(pid, field))
		}
		// The high-water mark covers the time between samples, and includes the executable.
		executable := statusBytes(pid, "VmRSS") - statusBytes(pid, field)
		result <- max(peak, statusBytes(pid, "VmHWM")-executable)
	}()
	work()
	cancel()
	peak := <-result
	p.t.Logf("%s: peak of %d MiB", what, peak>>20)
	require.Positive(p.t, peak)
	require.Less(p.t, peak, p.container.Resources.Limits.Memory().Value(), what)
	return peak
}

// fill writes incompressible values to etcd.
func (r *restorable) fill(mebibytes int) {
	for batch := range mebibytes {
		var puts []clientv3.Op
		for n := range 64 {
			value := make([]byte, 16<<10)
			_, _ = rand.Read(value)
			puts = append(puts, clientv3.OpPut(fmt.Sprintf("/fill/%d/%d", batch, n), string(value)))
		}
		require.NoError(r.t, r.with("cp-1", func(ctx context.Context, c *clientv3.Client) error {
			_, err := c.Txn(ctx).Then(puts...).Commit()
			return err
		}))
	}
}

// TestAgentMemory is a row of `make bench`, and prints its result like a benchmark.
func TestAgentMemory(t *testing.T) {
	if flag.Lookup("test.bench").Value.String() == "" {
		t.Skip("run `make bench ONLY=largest`")
	}
	tier.Program(t, "helm")
	r := &restorable{world: newWorld(t, "127.0.135.1", 1, 1)}
	// Small mappings take the most memory per value. ConfigMaps fill the rest of the size limit.
	manifest := func(version int) {
		var text strings.Builder
		for n := range initialmanifest.MaxValues / initialmanifest.MaxDocumentValues {
			fmt.Fprintf(&text, "---\napiVersion: rbac.authorization.k8s.io/v1\nkind: ClusterRoleBinding\nmetadata: {name: b%d-%d}\nsubjects:\n%s",
				version, n, strings.Repeat("- name: abcdefgh\n", initialmanifest.MaxDocumentValues/3-100))
		}
		for n, size := 0, 256<<10; text.Len()+size+100 < initialmanifest.MaxSize; n++ {
			fmt.Fprintf(&text, "---\napiVersion: v1\nkind: ConfigMap\nmetadata: {name: c%d}\ndata: {a: %s}\n", n, strings.Repeat("b", size))
		}
		r.files[clusterDir+"/large.yaml"] = text.String()
	}
	manifest(0)
	r.files[clusterDir+"/cluster.yaml"] = r.files[clusterDir+"/cluster.yaml"].(string) + "  initialManifests: [{file: large.yaml}]\n"
	r.files[clusterDir+"/patches/sysctls.yaml"] = "machine:\n  registries:\n    mirrors:\n      example.com:\n        endpoints:\n" +
		strings.Repeat("        - https://mirror.example.com\n", yamllimit.MaxPatchValues-100)
	r.push()

	began := time.Now()
	p := r.startPod("one", r.renderContainer(0, fmt.Sprint("port=", freePort(t))))
	first := p.requireWithinLimit("bootstrap", "RssAnon", func() {
		r.awaitState("the bootstrap", func(s *clusterstate.State) error {
			require.Nil(t, s.Revision.Refused)
			if s.Bootstrap == nil || s.InitialManifests != nil && s.InitialManifests.Commit == "" {
				return errors.New("the creation of the manifests has not started")
			}
			return nil
		})
	})
	r.fill(64)
	peak := p.requireWithinLimit("backup and drill", "RssAnon", func() {
		// The agent validates a new commit whenever it has applied the last one.
		r.declareBackup()
		for version, drilled := 1, false; !drilled; version++ {
			manifest(version)
			commit := r.push()
			state := r.awaitState("the commit", func(s *clusterstate.State) error {
				if s.Revision.Applied != commit {
					require.Nil(t, s.Revision.Refused)
					return errors.New("it is not applied")
				}
				return nil
			})
			drilled = state.Backups["hourly"] != nil && state.Backups["hourly"].Drill != nil
			require.Less(t, version, 100, "the backup does not finish")
		}
	})
	took := time.Since(began).Nanoseconds()
	fmt.Printf("BenchmarkAgentMemory/agent 1 %d ns/op %d MiB\n", took, max(first, peak)>>20)
	fmt.Printf("BenchmarkAgentMemory/limit 1 %d ns/op %d MiB\n", took, p.container.Resources.Limits.Memory().Value()>>20)
}

func TestDistStaysWithinChartMemoryLimit(t *testing.T) {
	requireDist(t)
	tier.Program(t, "helm")
	binary := installArchive(t)
	r := &restorable{world: newWorld(t, "127.0.134.1", 1, 1)}
	r.program = binary
	r.key(r.meet().alice)
	p := r.startPod("one", r.renderContainer(0, "secret.files.allowed-signers=allowed_signers", fmt.Sprint("port=", freePort(t))))
	r.awaitState("the cluster Ready", ready)

	r.fill(512) // twice the limit
	r.put("/kept")
	p.requireWithinLimit("backup and drill", "VmRSS", func() {
		size := r.backUp().Snapshots[0].Size
		t.Logf("snapshot of %d MiB", size>>20)
		require.Greater(t, size, int64(512<<20))
	})

	r.put("/lost")
	p.requireWithinLimit("restore", "VmRSS", func() {
		got := r.ichor(append([]string{"restore", "--live", "--via-state", "--fleet", r.clone("fleet"), "--cluster", "prod",
			"--confirm", "prod", "--local-data-loss", "accepted", "--time-scale", fmt.Sprint(timeScale), "--key", r.path("alice.key"),
			"--age-identity", r.path("age.key")}, r.stateArguments()...)...)
		require.Zero(t, got.code, "%s%s", got.out, got.err)
	})
	found, _ := r.holds("cp-1", "/kept", "/lost")
	require.Equal(t, []string{"/kept"}, found)
}
