package e2e

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"io"
	"net"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/support/keptport"
	"ichor.maesh.dev/test/support/statetest"
	"ichor.maesh.dev/test/support/tier"
)

// hiddenHost is the only address of the machine and its cluster that Ichor is given. Nothing listens
// there, so there is no direct route; the bastion translates it.
const hiddenHost = "127.0.226.200"

// bastion is an SSH server that forwards connections, with OpenSSH's client as its SOCKS5 proxy.
type bastion struct {
	t        *testing.T
	listener net.Listener
	socks    *keptport.Port
	client   *exec.Cmd
	// machine is the address behind hiddenHost.
	machine string
	// stalled leaves new connections unanswered, as a tunnel does that has lost its far end.
	stalled atomic.Bool
}

func startBastion(t *testing.T, machine string) *bastion {
	_, key, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	signer, err := ssh.NewSignerFromKey(key)
	require.NoError(t, err)
	config := &ssh.ServerConfig{NoClientAuth: true}
	config.AddHostKey(signer)
	b := &bastion{t: t, machine: machine}
	b.socks, err = keptport.Keep()
	require.NoError(t, err)
	b.listener, err = net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	go func() {
		for {
			conn, err := b.listener.Accept()
			if err != nil {
				return
			}
			go b.serve(conn, config)
		}
	}()
	t.Cleanup(func() {
		b.disconnect()
		_ = b.listener.Close()
	})
	b.connect()
	return b
}

func (b *bastion) serve(conn net.Conn, config *ssh.ServerConfig) {
	defer conn.Close()
	_, channels, requests, err := ssh.NewServerConn(conn, config)
	if err != nil {
		return
	}
	go ssh.DiscardRequests(requests)
	for request := range channels {
		if !b.stalled.Load() {
			go b.forward(request)
		}
	}
}

func (b *bastion) forward(request ssh.NewChannel) {
	var to struct {
		Host     string
		Port     uint32
		From     string
		FromPort uint32
	}
	_ = ssh.Unmarshal(request.ExtraData(), &to) // The dial fails without it.
	if to.Host == hiddenHost {
		to.Host = b.machine
	}
	target, err := net.Dial("tcp", net.JoinHostPort(to.Host, strconv.Itoa(int(to.Port))))
	if err != nil {
		_ = request.Reject(ssh.ConnectionFailed, err.Error())
		return
	}
	defer target.Close()
	channel, requests, err := request.Accept()
	if err != nil {
		return
	}
	defer channel.Close()
	go ssh.DiscardRequests(requests)
	go func() {
		_, _ = io.Copy(target, channel)
		_ = target.Close()
	}()
	_, _ = io.Copy(channel, target)
}

func (b *bastion) connect() {
	_, port, _ := net.SplitHostPort(b.listener.Addr().String())
	b.client = exec.Command("ssh", "-F", "none", "-N", "-D", b.socks.Address, "-p", port, "-o", "BatchMode=yes", "-o", "IdentityAgent=none",
		"-o", "StrictHostKeyChecking=no", "-o", "UserKnownHostsFile=/dev/null", "-o", "ExitOnForwardFailure=yes", "user@127.0.0.1")
	require.NoError(b.t, b.client.Start())
	await(b.t, "ssh listens", func(context.Context) error {
		conn, err := net.Dial("tcp", b.socks.Address)
		if err == nil {
			err = conn.Close()
		}
		return err
	})
}

func (b *bastion) disconnect() {
	_ = b.client.Process.Kill()
	_ = b.client.Wait() // It was killed.
}

func TestNodeProxy_ThroughSSH(t *testing.T) {
	tier.Program(t, "ssh")
	t.Parallel()
	w := newWorld(t, "127.0.226.1", 1, 0)
	b, s := startBastion(t, w.first), w.meet()
	w.change(clusterDir+"/cluster.yaml", w.first, hiddenHost)
	w.change(machineFile("cp-1"), w.first, hiddenHost)
	proxy := fmt.Sprintf("--node-proxy=prod=socks5://%s?witness=%s", b.socks.Address, b.listener.Addr())
	commit := w.push()
	w.startAgent("agent", append(w.signing(), proxy)...)
	w.awaitState("the cluster ready", readyAt(commit))

	// The sync after an upgrade uses client-go's discovery.
	w.change(clusterDir+"/cluster.yaml", "kubernetesVersion: v1.36.2", "kubernetesVersion: v1.36.3")
	commit = w.push()
	w.awaitState("the manifests synced", func(s *clusterstate.State) error {
		require.NotEqual(t, "ManifestSyncFailed", readout.Of(s.Ready).Reason, statetest.Message(s.Ready))
		return readyAt(commit)(s)
	})
	api, err := reconcile.OpenKubernetes(time.Now)(w.bundle, []string{w.first})
	require.NoError(t, err)
	kubeProxy, err := kubernetes.NewForConfigOrDie(api.(*kube.Client).RESTConfig()).AppsV1().DaemonSets("kube-system").Get(t.Context(), "kube-proxy", metav1.GetOptions{})
	require.NoError(t, err)
	require.Contains(t, kubeProxy.Spec.Template.Spec.Containers[0].Image, ":v1.36.3")

	checkout := w.clone("alices")
	secrets := []string{"--age-identity", w.path("age.key"), proxy}
	commands := [][]string{
		append([]string{"node", "describe", "cp-1"}, secrets...),
		append([]string{"node", "logs", "cp-1", "etcd"}, secrets...),
		append([]string{"plan", "--live"}, secrets...),
		append(append([]string{"check", "--repo", w.git.URL, "--git-token-file", w.path("token")}, w.stateArguments()...), secrets...),
	}
	for _, command := range commands {
		await(t, command[0]+" succeeds", func(context.Context) error {
			got := w.ichorIn(checkout, command...)
			require.NotContains(t, got.out+got.err, "--node-proxy")
			if got.code != 0 {
				return errors.New(got.out + got.err)
			}
			return nil
		})
	}

	for _, command := range commands {
		got := w.ichorIn(checkout, append(slices.Clone(command), "--node-proxy=prdo=socks5://"+b.socks.Address)...)
		require.NotZero(t, got.code, command[0])
		require.Contains(t, got.out+got.err, `--node-proxy names the unknown cluster "prdo"`, command[0])
	}

	b.disconnect()
	for _, command := range append(commands, []string{"discover", w.first, proxy}) {
		got := w.ichorIn(checkout, command...)
		require.Contains(t, got.out+got.err, "the node proxy is unreachable at "+b.socks.Address, command[0])
	}
	message := statetest.Text(readout.Of(w.awaitState("the proxy blamed", func(s *clusterstate.State) error {
		if message := statetest.Message(s.Machines["cp-1"].Ready); !strings.Contains(message, "check the node proxy first") {
			return errors.New(message)
		}
		return nil
	}).Machines["cp-1"].Ready).Message)
	require.NotContains(t, message, "--gone")
	b.connect()
	w.awaitState("the cluster ready again", readyAt(commit))

	// A shutdown counts only once the tunnel shows that it works.
	stop := w.submit(s.alice, "ichor-override@prod", "stop", nodeAction("cp-1", w.uuid("cp-1"), "shutdown")+"    skipDrain: true\n")
	w.push()
	await(t, "the shutdown sent", func(context.Context) error {
		if w.accepted("Shutdown")["cp-1"] == 0 {
			return errors.New("not yet")
		}
		return nil
	})
	b.stalled.Store(true)
	var since time.Time
	w.awaitState("a silence that proves nothing", func(s *clusterstate.State) error {
		op := remembered(s, "stop", stop)
		require.Equal(t, clusterstate.OperationRunning, op.Phase, display.Text(op.Message))
		if since.IsZero() && strings.Contains(display.Text(op.Message), "its silence proves nothing") {
			since = time.Now()
		}
		if since.IsZero() || time.Since(since) < 10*time.Second { // twice the silence that would count
			return errors.New(display.Text(op.Message))
		}
		return nil
	})
	b.stalled.Store(false)
	w.awaitState("the machine off", inPhase("stop", stop, clusterstate.OperationShutDown))
}
