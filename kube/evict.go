package kube

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/kubectl/pkg/drain"
)

// EvictOptions configures [Client.Evict].
type EvictOptions struct {
	// Force also evicts pods that have no controller to recreate them (spec.rollout.drain.force).
	// PodDisruptionBudgets still apply.
	Force bool
	// Previous is the last round of the same drain, or nil. With it, a pod that tolerates the cordon
	// stays if it arrived after the first round, because the scheduler could return it indefinitely.
	Previous *Drain
}

// Evict performs one round of a drain and is safe to repeat. It requests the eviction of each pod
// that must leave and is not yet terminating, and returns what remains without waiting. DaemonSet
// and mirror pods stay; emptyDir data is lost, as in any eviction. Nothing is evicted if any pod
// cannot be, or if the node is not cordoned, because pods could be scheduled back onto it.
//
// An error indicates an API failure, and the Drain then holds partial results.
func (c *Client) Evict(ctx context.Context, node Node, options EvictOptions) (Drain, error) {
	doing := "draining " + node.Name
	object, err := c.node(ctx, node.Name)
	if err != nil {
		return Drain{}, failure(doing, err)
	}
	if string(object.UID) != node.UID {
		return Drain{}, failure(doing, replaced(object, node.UID))
	}
	if !object.Spec.Unschedulable {
		return Drain{Blocked: []string{clean(object.Name) + " is not cordoned, so evicted pods could be scheduled on it again"}}, nil
	}
	leaving, blocked, err := c.leaving(ctx, object.Name, options.Force)
	if err != nil {
		return Drain{}, failure(doing, err)
	}
	round := Drain{Blocked: blocked}
	leaving, round.tolerating = withoutReturned(leaving, options.Previous)
	budgets := budgetsOf{client: c, known: map[string][]policyv1.PodDisruptionBudget{}}
	for i := range leaving {
		pod := &leaving[i]
		if pod.DeletionTimestamp != nil || len(blocked) > 0 {
			round.Left = append(round.Left, leftOver(pod))
			continue
		}
		left, gone, err := c.evict(ctx, pod, &budgets, nil)
		if err != nil {
			return round, failure(doing, err)
		}
		if !gone {
			round.Left = append(round.Left, left)
		}
	}
	if len(round.Left) == 0 && len(blocked) == 0 {
		if round.Volumes, err = c.attached(ctx, object.Name); err != nil {
			return round, failure("reading the volumes attached to "+node.Name, err)
		}
	}
	return round, nil
}

// withoutReturned drops the pods that tolerate the cordon and were not there in the previous round.
// It also returns the UIDs of the tolerating pods that it keeps.
func withoutReturned(pods []corev1.Pod, previous *Drain) (kept []corev1.Pod, tolerating []types.UID) {
	// A blocked round evicts nothing, and does not list every pod.
	first := previous == nil || len(previous.Blocked) > 0
	for _, pod := range pods {
		switch {
		case !slices.ContainsFunc(pod.Spec.Tolerations, toleratesCordon):
			kept = append(kept, pod)
		case first || slices.Contains(previous.tolerating, pod.UID):
			kept, tolerating = append(kept, pod), append(tolerating, pod.UID)
		}
	}
	return kept, tolerating
}

// toleratesCordon reports whether a toleration matches the taint of a cordoned Node, which has no value.
func toleratesCordon(t corev1.Toleration) bool {
	return (t.Key == "" || t.Key == corev1.TaintNodeUnschedulable) && t.Value == "" && (t.Effect == "" || t.Effect == corev1.TaintEffectNoSchedule)
}

// leaving gives the pods that a drain moves off the node, and sentences on those that it must not touch.
func (c *Client) leaving(ctx context.Context, node string, force bool) (pods []corev1.Pod, blocked []string, err error) {
	list, failures := c.listed(ctx, node, force)
	if len(failures) == 0 {
		return list.Pods(), nil, nil
	}
	if list == nil || force {
		return nil, nil, unread(list, failures)
	}
	// Some are refused. The library names them in one text for all; what force would add is who they are.
	forced, failures := c.listed(ctx, node, true)
	if len(failures) > 0 {
		return nil, nil, unread(forced, failures)
	}
	allowed := map[string]bool{}
	for _, pod := range list.Pods() {
		allowed[string(pod.UID)] = true
	}
	for _, pod := range forced.Pods() {
		if allowed[string(pod.UID)] {
			pods = append(pods, pod)
			continue
		}
		if pod.DeletionTimestamp != nil {
			// It goes already, by whoever's hand.
			pods = append(pods, pod)
			continue
		}
		blocked = append(blocked, alone(&pod))
	}
	return pods, blocked, nil
}

// unread is the error of a list that could not be made. With force the library refuses a pod for one reason only, that its
// DaemonSet can't be read, and gives that as a text.
func unread(list *drain.PodDeleteList, failures []error) error {
	err := errors.Join(failures...)
	if list == nil {
		return err
	}
	return fmt.Errorf("%w: %s", ErrUnavailable, clean(err.Error()))
}

// alone says why a pod is left to a person.
func alone(pod *corev1.Pod) string {
	name := clean(pod.Namespace) + "/" + clean(pod.Name)
	if owner := metav1.GetControllerOf(pod); owner != nil {
		return fmt.Sprintf("%s would not be recreated because its owner, %s %s, no longer exists; delete it, or set "+
			"spec.rollout.drain.force", name, clean(owner.Kind), clean(owner.Name))
	}
	return name + " has no controller to recreate it; delete it, or set spec.rollout.drain.force"
}

// listed asks kubectl's drain which pods of the node have to go. The whole of it has one deadline.
func (c *Client) listed(ctx context.Context, node string, force bool) (*drain.PodDeleteList, []error) {
	ctx, cancel := c.call(ctx)
	defer cancel()
	helper := &drain.Helper{
		Ctx:                 ctx,
		Client:              c.api,
		Force:               force,
		PodSelector:         "!" + probeLabel,
		GracePeriodSeconds:  -1, // the pods' own
		IgnoreAllDaemonSets: true,
		DeleteEmptyDirData:  true,
		ChunkSize:           pageSize,
		Out:                 io.Discard,
		ErrOut:              io.Discard,
	}
	return helper.GetPodsForDeletion(node)
}

// leftOver is a pod that isn't asked to go in this round.
func leftOver(pod *corev1.Pod) Pod {
	left := Pod{Namespace: clean(pod.Namespace), Name: clean(pod.Name), Terminating: pod.DeletionTimestamp != nil}
	if left.Terminating && len(pod.Finalizers) > 0 {
		left.Why = "is terminating and waiting for finalizers (" + clean(strings.Join(pod.Finalizers, ", ")) + ")"
		left.Advice = "repair the controller that owns the finalizers of " + left.Namespace + "/" + left.Name
	}
	return left
}

// evict asks the API server to let one pod go, and says what came of it. The request names the pod's UID: another pod under
// its name, as StatefulSets make them, may live elsewhere by now. dryRun is nil for a real eviction.
func (c *Client) evict(ctx context.Context, pod *corev1.Pod, budgets *budgetsOf, dryRun []string) (left Pod, gone bool, err error) {
	left = leftOver(pod)
	err = c.askEviction(ctx, pod, dryRun)
	switch {
	case err == nil:
		left.Terminating = true
		return left, false, nil
	case apierrors.IsNotFound(err), apierrors.IsConflict(err):
		// So it is said of a pod that is gone, and of another one under its name; but a webhook may answer so too, and a pod that
		// changes all the time is refused so.
		refused := clean(err.Error())
		if gone, err = c.gone(ctx, pod); gone || err != nil {
			return left, gone, err
		}
		left.Why = "cannot be evicted: " + refused
		return left, false, nil
	case apierrors.IsForbidden(err) && apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause):
		left.Why = "cannot be evicted because its namespace is terminating; it will be deleted with the namespace"
		return left, false, nil
	}
	if !heldBack(err) {
		if away(err) && !denied(err) {
			return left, false, err
		}
		// An admission webhook that says no, or that fails: it is about this pod, and the next round asks again.
		left.Why = "cannot be evicted: " + clean(err.Error())
		left.Advice = "check the admission webhook or policy that refuses the eviction"
		return left, false, nil
	}
	left.Budgets, err = budgets.over(ctx, pod)
	if err != nil {
		return left, false, err
	}
	left.Why = describeUnready(pod) + heldBy(left.Budgets)
	left.Advice = budgetAdvice(pod, left.Budgets)
	return left, false, nil
}

// gone says whether a pod is on its node no more: none of its name is there, or another one.
func (c *Client) gone(ctx context.Context, pod *corev1.Pod) (bool, error) {
	ctx, cancel := c.call(ctx)
	defer cancel()
	found, err := c.api.CoreV1().Pods(pod.Namespace).Get(ctx, pod.Name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return true, nil
	}
	return err == nil && found.UID != pod.UID, err
}

// askEviction marks a dry run twice: the API server reads either mark, but a webhook may read only one.
func (c *Client) askEviction(ctx context.Context, pod *corev1.Pod, dryRun []string) error {
	ctx, cancel := c.call(ctx)
	defer cancel()
	eviction := &policyv1.Eviction{
		ObjectMeta:    metav1.ObjectMeta{Name: pod.Name, Namespace: pod.Namespace},
		DeleteOptions: &metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &pod.UID}, DryRun: dryRun},
	}
	if dryRun == nil {
		return c.api.PolicyV1().Evictions(pod.Namespace).Evict(ctx, eviction)
	}
	return c.api.PolicyV1().RESTClient().Post().AbsPath("/api/v1").Namespace(pod.Namespace).Resource("pods").Name(pod.Name).
		SubResource("eviction").Param("dryRun", metav1.DryRunAll).MaxRetries(0).Body(eviction).Do(ctx).Error()
}

// denied says whether an admission webhook refused an eviction, whatever code it gave: KubeVirt's says "too many requests" of each pod of a
// virtual machine until that has moved, and no other pod would be asked to go meanwhile.
func denied(err error) bool {
	var status apierrors.APIStatus
	return errors.As(err, &status) && strings.HasPrefix(status.Status().Message, "admission webhook ") && strings.Contains(status.Status().Message, " denied the request")
}

// away says whether an eviction failed for a reason that has nothing to do with its pod.
func away(err error) bool {
	var known *unreachableError
	return errors.As(err, &known) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) || apierrors.IsServiceUnavailable(err) ||
		apierrors.IsTimeout(err) || apierrors.IsServerTimeout(err) || apierrors.IsTooManyRequests(err) || apierrors.IsUnauthorized(err)
}
