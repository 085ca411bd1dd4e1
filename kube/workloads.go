package kube

import (
	"context"
	"errors"
	"time"

	kstatus "github.com/fluxcd/cli-utils/pkg/kstatus/status"
	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"ichor.maesh.dev/internal/helper/fact"
)

const workloadPoll = 500 * time.Millisecond

// awaitWorkloads waits until the workloads among the objects have rolled out.
func (c *Client) awaitWorkloads(ctx context.Context, api client.Client, objects []*unstructured.Unstructured) error {
	for _, o := range objects {
		if o.GroupVersionKind().Group != appsv1.GroupName {
			continue
		}
		check := func() error { return c.checkWorkload(ctx, api, o.DeepCopy()) }
		if err := poll(ctx, 10*workloadPoll, check); err != nil {
			return failure(objectName(o)+" has not rolled out", err)
		}
	}
	return nil
}

func (c *Client) checkWorkload(ctx context.Context, api client.Client, live *unstructured.Unstructured) error {
	if err := api.Get(ctx, client.ObjectKeyFromObject(live), live); err != nil {
		return err
	}
	result, err := kstatus.Compute(live)
	if err != nil || result.Status == kstatus.CurrentStatus {
		return err
	}
	if live.GetKind() == "DaemonSet" {
		nodes, err := c.Nodes(ctx)
		if err != nil || coversRunningNodes(live, nodes) {
			return err
		}
	}
	return errors.New(result.Message)
}

// coversRunningNodes excuses a DaemonSet's pods on nodes that are off, which never become ready.
func coversRunningNodes(daemonSet *unstructured.Unstructured, nodes []Node) bool {
	count := func(field string) int64 {
		n, _, _ := unstructured.NestedInt64(daemonSet.Object, "status", field)
		return n
	}
	needed := count("desiredNumberScheduled")
	for _, node := range nodes {
		if node.Ready == fact.Unknown {
			needed--
		}
	}
	return count("observedGeneration") == daemonSet.GetGeneration() && min(count("updatedNumberScheduled"), count("numberAvailable")) >= max(needed, 1)
}
