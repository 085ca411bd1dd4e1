package e2e

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"ichor.maesh.dev/internal/testing/tier"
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

// memoryUse returns the agent's resident memory plus its children's anonymous memory. Children
// share the executable, and the snapshots that they map are reclaimable page cache.
func memoryUse(pid string) int64 {
	total := statusBytes(pid, "VmRSS")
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

// requireWithinLimit samples the pod's memory while work runs.
func (p pod) requireWithinLimit(what string, work func()) {
	p.t.Helper()
	ctx, cancel := context.WithCancel(p.t.Context())
	defer cancel()
	result := make(chan int64, 1)
	go func() {
		pid := fmt.Sprint(p.cmd.Process.Pid)
		var peak int64
		for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
			peak = max(peak, memoryUse(pid))
		}
		result <- max(peak, statusBytes(pid, "VmHWM"))
	}()
	work()
	cancel()
	peak := <-result
	p.t.Logf("%s: peak of %d MiB", what, peak>>20)
	require.Positive(p.t, peak)
	require.Less(p.t, peak, p.container.Resources.Limits.Memory().Value(), what)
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

	// 512 MiB of incompressible values: twice the limit.
	for batch := range 512 {
		var puts []clientv3.Op
		for n := range 64 {
			value := make([]byte, 16<<10)
			_, _ = rand.Read(value)
			puts = append(puts, clientv3.OpPut(fmt.Sprintf("/fill/%d/%d", batch, n), string(value)))
		}
		require.NoError(t, r.with("cp-1", func(ctx context.Context, c *clientv3.Client) error {
			_, err := c.Txn(ctx).Then(puts...).Commit()
			return err
		}))
	}
	r.put("/kept")
	p.requireWithinLimit("backup and drill", func() {
		size := r.backUp().Snapshots[0].Size
		t.Logf("snapshot of %d MiB", size>>20)
		require.Greater(t, size, int64(512<<20))
	})

	r.put("/lost")
	p.requireWithinLimit("restore", func() {
		got := r.ichor(append([]string{"restore", "--live", "--via-state", "--fleet", r.clone("fleet"), "--cluster", "prod",
			"--confirm", "prod", "--local-data-loss", "accepted", "--time-scale", fmt.Sprint(timeScale), "--key", r.path("alice.key"),
			"--age-identity", r.path("age.key")}, r.stateArguments()...)...)
		require.Zero(t, got.code, "%s%s", got.out, got.err)
	})
	found, _ := r.holds("cp-1", "/kept", "/lost")
	require.Equal(t, []string{"/kept"}, found)
}
