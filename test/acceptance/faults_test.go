package acceptance

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/state"
	"github.com/siderolabs/talos/pkg/machinery/resources/config"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// firewall lets only the control planes open connections to a worker. The agent's established
// connection still works, so the worker looks healthy.
func (c *cluster) firewall(t *testing.T) {
	const rule = "control-planes-only"
	victim, blocked := c.workers()[0], mentions(rule)
	var subnets []string
	for _, m := range c.controlPlanes() {
		subnets = append(subnets, fmt.Sprintf("{subnet: %q}", netip.PrefixFrom(m.address, m.address.BitLen())))
	}
	tried, stored := victim.countApplies(t, config.ActiveID, blocked), victim.countApplies(t, config.PersistentID, blocked)
	watch(t, func(ctx context.Context) error {
		if status, _ := c.status(ctx); strings.Contains(fmt.Sprint(status), "node remove") {
			return fmt.Errorf("Ichor advises removing a healthy machine: %+v", status)
		}
		return nil
	})
	c.patchMachine(t, victim, "{apiVersion: v1alpha1, kind: NetworkDefaultActionConfig, ingress: block}",
		"{apiVersion: v1alpha1, kind: NetworkRuleConfig, name: "+rule+", portSelector: {ports: [50000, 10250], protocol: tcp}, ingress: ["+strings.Join(subnets, ", ")+"]}",
		"{apiVersion: v1alpha1, kind: NetworkRuleConfig, name: flannel, portSelector: {ports: [4789], protocol: udp}, ingress: [{subnet: 0.0.0.0/0}]}")
	c.push(t, "Shut the agent out of a worker")
	c.await(t, "the change to reach "+victim.name, func(context.Context) error {
		if tried.Load() == 0 {
			return errors.New("it has not been tried")
		}
		return nil
	})
	c.awaitRollback(t, victim, blocked, "firewall", func(ctx context.Context) error { return victim.lacks(ctx, blocked) })
	require.EqualValues(t, 1, tried.Load(), "how often the change was tried")
	require.Zero(t, stored.Load(), "how often the change was stored")
}

// countApplies counts the new versions of a config that have a setting, until the step ends. It uses
// one connection, which a later firewall leaves open.
func (m *machine) countApplies(t *testing.T, configID string, present setting) *atomic.Int32 {
	var (
		count   atomic.Int32
		reading sync.WaitGroup
	)
	events := make(chan state.Event)
	require.NoError(t, m.talos(t).State().WatchKind(t.Context(), config.NewMachineConfigWithID(nil, configID).Metadata(), events))
	t.Cleanup(reading.Wait)
	reading.Go(func() {
		for {
			select {
			case <-t.Context().Done():
				return
			case event := <-events:
				if event.Type == state.Errored && t.Context().Err() == nil {
					t.Errorf("watching the config of %s: %v", m.name, event.Error)
				} else if r, ok := event.Resource.(*config.MachineConfig); ok && r.Metadata().ID() == configID && present(r.Provider()) {
					count.Add(1)
				}
			}
		}
	})
	return &count
}

// kubeletWait is how long Talos waits for a hung kubelet before it reboots.
const kubeletWait = 20 * time.Minute

func (c *cluster) hungKubelet(t *testing.T) {
	c.watchAvailability(t)
	victim, before := c.controlPlanes()[c.controlPlaneCount-1], c.bootIDs(t)
	c.freezeKubelet(t, victim)
	c.await(t, "Ichor to report the kubelet of "+victim.name, func(ctx context.Context) error {
		status, err := c.status(ctx)
		if m := status.machine(victim.name); !m.Ready && strings.Contains(m.Message, "kubelet") {
			t.Log(m.Message)
			return nil
		}
		return errors.Join(err, fmt.Errorf("%+v", status))
	})
	// A machine that waits for its kubelet goes down no earlier than kubeletWait after the request.
	deadline := time.Now().Add(time.Duration(float64(kubeletWait) / c.scale))
	watch(t, func(ctx context.Context) error {
		if time.Now().After(deadline) {
			if id, _ := victim.readBootID(ctx); id == before[victim.name] {
				return fmt.Errorf("%s has not gone down within Talos's wait for a hung kubelet", victim.name)
			}
		}
		return nil
	})
	c.operate(t, "node", "reboot", victim.name)
	c.requireHealthy(t)
	for name, id := range c.bootIDs(t) {
		require.Equal(t, name == victim.name, id != before[name], "whether %s rebooted", name)
	}
	c.awaitReady(t)
}

// freezeWithPod stops a real machine's kubelet with a signal from a privileged pod.
func (c *cluster) freezeWithPod(t *testing.T, m *machine) {
	pods := c.machines[0].kube.CoreV1().Pods(metav1.NamespaceSystem)
	pod, err := pods.Create(call(t), &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: "freeze-kubelet"},
		Spec: corev1.PodSpec{
			NodeName: m.name, HostPID: true, HostNetwork: true, RestartPolicy: corev1.RestartPolicyNever,
			Containers: []corev1.Container{{
				Name: "freeze", Image: "docker.io/library/busybox:1.37", SecurityContext: &corev1.SecurityContext{Privileged: new(true)},
				Command: []string{"sh", "-c", "sleep 5; kill -STOP $(pidof kubelet)"},
			}},
		},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	talos := m.talos(t)
	c.await(t, "the kubelet of "+m.name+" to hang", func(ctx context.Context) error {
		services, err := talos.ServiceInfo(ctx, "kubelet")
		if err == nil && (len(services) == 0 || services[0].Service.GetHealth().GetHealthy()) {
			err = errors.New("it is healthy")
		}
		return err
	})
	// Otherwise the pod could run again after the reboot, or hold up the drain.
	require.NoError(t, pods.Delete(call(t), pod.Name, *metav1.NewDeleteOptions(0)))
}
