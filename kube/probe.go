package kube

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"

	"ichor.maesh.dev/internal/text/plural"
)

const (
	probePoll = 500 * time.Millisecond
	// probeCleanup bounds the deletion of a probe, which delays the end of a process.
	probeCleanup = 5 * time.Second
)

// ProbeSkippedError means that the cluster has no room for a probe pod. That says nothing about whether pods can start.
type ProbeSkippedError struct{ Why string }

func (e *ProbeSkippedError) Error() string { return e.Why }

// ProbePod starts an unprivileged pod on a Node, through admission and the scheduler, and deletes it again. It returns
// nil once the pod has run. Otherwise it returns a [*ProbeSkippedError], or why the pod had not started when ctx ended.
//
// The image must keep running as any user, as a pause image does. If the caller dies, Kubernetes deletes the pod.
func (c *Client) ProbePod(ctx context.Context, node, image string) error {
	p := podProbe{Client: c, node: node, image: image}
	defer p.remove(ctx)
	var last error
	for {
		done, err := p.advance(ctx)
		if done && ctx.Err() == nil {
			return err
		}
		if last == nil || ctx.Err() == nil { // A call that ctx has cut off hides the cause.
			last = err
		}
		select {
		case <-ctx.Done():
			return cmp.Or(last, ctx.Err())
		case <-time.After(probePoll):
		}
	}
}

// podProbe is one call of ProbePod.
type podProbe struct {
	*Client
	node, image string
	// owner and created are set as the objects are created.
	owner   *batchv1.Job
	created bool
	// ran is set once the kubelet has started the pod.
	ran bool
}

// advance takes the steps that remain. Unless done is set, err is why the pod does not run yet.
func (p *podProbe) advance(ctx context.Context) (done bool, err error) {
	if p.owner == nil {
		if err := p.checkRoom(ctx); err != nil {
			return !errors.Is(err, ErrUnavailable), err
		}
	}
	if !p.created {
		if err := p.create(ctx); err != nil {
			return !errors.Is(err, ErrUnavailable), err
		}
	}
	return p.observe(ctx)
}

// checkRoom keeps the probe off a full Node, where the scheduler could evict another pod for it.
func (p *podProbe) checkRoom(ctx context.Context) error {
	const doing = "counting the pods of the Node"
	node, err := p.Client.node(ctx, p.node)
	if err != nil {
		return failure(doing, err)
	}
	var pods int64
	selector := fields.OneTermEqualSelector("spec.nodeName", p.node).String() + ",status.phase!=Failed,status.phase!=Succeeded"
	err = eachPage(ctx, p.Client, p.api.CoreV1().Pods(metav1.NamespaceAll).List, metav1.ListOptions{FieldSelector: selector}, func(page *corev1.PodList) {
		pods += int64(len(page.Items))
	})
	if err != nil {
		return failure(doing, err)
	}
	limit := node.Status.Allocatable.Pods().Value()
	if limit == 0 {
		return &ProbeSkippedError{"the Node reports no capacity for pods"}
	}
	if pods >= limit {
		return &ProbeSkippedError{"the Node is at its limit of " + plural.Count(int(limit), "pod")}
	}
	return nil
}

func (p *podProbe) create(ctx context.Context) error {
	ctx, cancel := p.call(ctx)
	defer cancel()
	spec := probeSpec(p.node, p.image)
	if p.owner == nil {
		owner, err := p.api.BatchV1().Jobs(probeNamespace).Create(ctx, probeOwner(spec), metav1.CreateOptions{})
		if err != nil {
			return probeRefusal("its Job", err)
		}
		p.owner = owner
	}
	_, err := p.api.CoreV1().Pods(probeNamespace).Create(ctx, probePod(p.owner, spec), metav1.CreateOptions{})
	if err != nil && !apierrors.IsAlreadyExists(err) { // The reply to an earlier call may have been lost.
		return probeRefusal("it", err)
	}
	p.created = true
	return nil
}

// probeRefusal describes a failed create. No machine's config sets a quota, so a quota only skips the probe.
func probeRefusal(object string, err error) error {
	if !apierrors.IsForbidden(err) && !apierrors.IsInvalid(err) {
		return failure("creating "+object, err)
	}
	message := fmt.Sprintf("the API refuses %s: %s", object, clean(probeSuffix.ReplaceAllString(err.Error(), probeName)))
	if apierrors.IsForbidden(err) && strings.Contains(err.Error(), " quota") {
		return &ProbeSkippedError{message}
	}
	return errors.New(message)
}

func (p *podProbe) observe(ctx context.Context) (done bool, err error) {
	ctx, cancel := p.call(ctx)
	defer cancel()
	object, err := p.api.CoreV1().Pods(probeNamespace).Get(ctx, p.owner.Name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return true, errors.New("it was deleted before it had started")
	}
	if err != nil {
		return false, failure("reading it", err)
	}
	if object.Status.Phase == corev1.PodRunning {
		p.ran = true
		return true, nil
	}
	cause := workloadPod(object).Cause
	if object.Spec.NodeName == "" && len(object.Status.Conditions) == 0 {
		cause = "no scheduler has taken it"
	}
	if object.Spec.NodeName != "" && !hasStopped(object) {
		if warning := p.readWarning(ctx, object.ObjectMeta); warning != "" {
			cause += ": " + warning
		}
	}
	return hasStopped(object), errors.New(probeSuffix.ReplaceAllString(cause, probeName))
}

// remove deletes the pod and its owner. It ignores errors, because Kubernetes deletes both after probeLifetime.
func (p *podProbe) remove(ctx context.Context) {
	if p.owner == nil {
		return
	}
	ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), probeCleanup)
	defer stop()
	ctx, cancel := p.call(ctx)
	defer cancel()
	var options metav1.DeleteOptions
	if !p.ran { // The kubelet may be down, and would never confirm the deletion.
		options.GracePeriodSeconds = new(int64(0))
	}
	_ = p.api.CoreV1().Pods(probeNamespace).Delete(ctx, p.owner.Name, options)
	// By default, the deletion of a Job orphans its pods.
	_ = p.api.BatchV1().Jobs(probeNamespace).Delete(ctx, p.owner.Name, metav1.DeleteOptions{PropagationPolicy: new(metav1.DeletePropagationBackground)})
}
