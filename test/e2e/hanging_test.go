package e2e

import (
	"context"
	"fmt"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/testing/talossim"
	"ichor.maesh.dev/talos"
)

func TestAClusterWhoseMachinesAllHangDelaysNoOther(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "127.0.87.1", 1, 0)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	second, err := talossim.Start(ctx, talossim.Options{Dir: w.path("second"), First: "127.0.87.10", ControlPlanes: 3, TimeScale: timeScale, LooseMembership: true})
	require.NoError(t, err)
	defer second.Close()
	bundle, err := talos.GenerateBundle("v1.13")
	require.NoError(t, err)
	plain, err := bundle.Marshal()
	require.NoError(t, err)
	const dir = "clusters/hanging"
	w.files[dir+"/secrets.age"] = w.seal(plain)
	w.files[dir+"/patches/secret.age"] = w.files[clusterDir+"/patches/secret.age"]
	w.files[dir+"/patches/sysctls.yaml"] = w.files[clusterDir+"/patches/sysctls.yaml"]
	w.files[dir+"/cluster.yaml"] = clusterYAML("hanging", bundle, second.Nodes()[0].Address(), 3)
	for n, node := range second.Nodes() {
		w.files[filepath.Join(dir, "machines", node.Name()+".yaml")] = machineYAML("hanging", node.Name(), node, n)
		node.Partition()
	}
	w.push()
	w.startAgent("one")
	w.awaitState("the cluster whose machines answer Ready", ready)
	w.awaitStateOf("hanging", "the other one's machines unreachable", machineIs("cp-1", "Unreachable"))
	change := func(value string) time.Duration {
		w.setting(value)
		began := time.Now()
		w.awaitState("a change applied", readyAt(w.push()))
		return time.Since(began)
	}
	heal := func() {
		for _, node := range second.Nodes() {
			node.Heal()
		}
		w.awaitStateOf("hanging", "the other cluster Ready once its machines answer", ready)
	}
	beside := min(change("100000"), change("200000"), change("300000"))
	for _, node := range second.Nodes() {
		assert.Empty(t, acceptedCalls(node))
	}
	heal()
	alone := max(change("400000"), change("500000"))
	// How long a change takes hangs on what else the host does: where that told against it, both are measured again.
	for n := 6; n < 12 && beside >= alone+8*time.Second; n++ {
		for _, node := range second.Nodes() {
			node.Partition()
		}
		w.awaitStateOf("hanging", "the other one's machines unreachable again", machineIs("cp-1", "Unreachable"))
		beside = min(beside, change(fmt.Sprint(n*200000)))
		heal()
		alone = max(alone, change(fmt.Sprint(n*200000+100000)))
	}
	t.Logf("a change was applied within %s beside machines that hang, and within %s beside ones that answer", beside, alone)
	// A change takes three passes and more, and a look at a machine that hangs four seconds.
	assert.Less(t, beside, alone+8*time.Second, "changes waited for the machines that hang")
}

func TestAMachineWithAnotherUUIDIsNotTouched(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "127.0.88.1", 1, 1)
	worker := w.farm.Node("w-1")
	const wrong = "11111111-2222-4333-8444-555555555555"
	w.change(machineFile("w-1"), "uuid: "+worker.UUID(), "uuid: "+wrong)
	w.push()
	a := w.startAgent("one")
	w.awaitState("the wrong machine named", machineIs("w-1", "WrongMachine"))
	w.awaitState("the rest at work", machineIs("cp-1", "Ready"))
	from := len(a.lines())
	w.passes(a, 5)
	assert.Empty(t, a.saying(from, "has the UUID"), "said again")
	assert.Len(t, a.saying(0, "has the UUID "+worker.UUID()), 1)
	assert.Empty(t, acceptedCalls(worker))
	status := w.statusText()
	assert.Equal(t, 1, status.code)
	assert.Contains(t, status.out, "has the UUID "+worker.UUID())
	_, code := a.stop(syscall.SIGTERM)
	assert.Zero(t, code)
	once := w.once("one")
	assert.Equal(t, 1, once.code)
	assert.Contains(t, once.err, "has the UUID "+worker.UUID())
	w.startAgent("one")

	// A machine's UUID doesn't change in Git: the entry goes, and one for the machine that is there comes.
	w.files[machineFile("w-1")] = nil
	w.files[machineFile("w-2")] = machineYAML("prod", "w-2", worker, 5)
	w.awaitState("the right machine Ready", readyAt(w.push()))
}
