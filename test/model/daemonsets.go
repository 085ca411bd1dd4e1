package model

import (
	"context"
	"fmt"
	"slices"
	"time"

	"ichor.maesh.dev/kube"
)

// DaemonSets holds the CNI and kube-proxy pods. A cluster starts with none.
type DaemonSets struct {
	Pods []*DaemonPod
	// Startup is how long a replacement pod takes to become ready.
	Startup time.Duration
	// Frozen names a DaemonSet that creates no replacements.
	Frozen string
	// Deleted lists the UIDs of deleted pods.
	Deleted []string
	// MostUnready is the largest number of pods that were listed as not ready at one time.
	MostUnready int

	created int
}

// DaemonPod is a pod of a DaemonSet.
type DaemonPod struct {
	kube.Agent
	readyAt, goneAt time.Time
}

// Add creates a ready pod.
func (d *DaemonSets) Add(daemonSet, node string) *DaemonPod {
	d.created++
	pod := &DaemonPod{Agent: kube.Agent{DaemonSet: daemonSet, Node: node,
		Name: fmt.Sprint(daemonSet, "-", d.created), UID: fmt.Sprint("uid-", d.created)}}
	d.Pods = append(d.Pods, pod)
	return pod
}

// list replaces the pods that have terminated and returns all pods.
func (d *DaemonSets) list(now time.Time) (agents []kube.Agent) {
	for _, pod := range slices.Clone(d.Pods) {
		if pod.Going && !now.Before(pod.goneAt) {
			d.Pods = slices.DeleteFunc(d.Pods, func(other *DaemonPod) bool { return other == pod })
			if pod.DaemonSet != d.Frozen {
				d.Add(pod.DaemonSet, pod.Node).readyAt = now.Add(d.Startup)
			}
		}
	}
	unready := 0
	for _, pod := range d.Pods {
		if pod.Ready = !pod.Going && !now.Before(pod.readyAt); !pod.Ready {
			unready++
		}
		agents = append(agents, pod.Agent)
	}
	d.MostUnready = max(d.MostUnready, unready)
	return agents
}

func (k Kubernetes) Agents(ctx context.Context) (agents []kube.Agent, err error) {
	err = k.call(ctx, "Agents", func() error { agents = k.Cluster.DaemonSets.list(k.Cluster.now()); return nil })
	return agents, err
}

func (k Kubernetes) DeleteAgent(ctx context.Context, agent kube.Agent) error {
	d := &k.Cluster.DaemonSets
	return k.around(ctx, nil, Call{Method: "DeleteAgent", Action: "delete-agent", Note: agent.Name}, func(ctx context.Context) error {
		return k.call(ctx, "DeleteAgent", func() error {
			for _, pod := range d.Pods {
				if pod.UID == agent.UID && !pod.Going {
					pod.Going, pod.goneAt = true, k.Cluster.now().Add(5*time.Second)
					d.Deleted = append(d.Deleted, agent.UID)
				}
			}
			return nil
		})
	})
}
