package kube

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/go-logr/logr"
	"github.com/siderolabs/go-kubernetes/kubernetes/ssa"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/klog/v2"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// Manifests are the objects of Talos's bootstrap manifests. They can hold secrets.
type Manifests struct {
	// Selected are synced. Others are only reported if they are missing.
	Selected, Others []*unstructured.Unstructured
	// CheckOnly makes a sync report and clean up the inventory, but apply nothing.
	CheckOnly bool
}

// ManifestReport names objects and fields, and never has their values.
type ManifestReport struct {
	// Skipped objects belong to another tool. Leftovers are no longer in any manifest.
	Skipped, Leftovers []string
	// Missing objects are not synced, and Talos skips them because its inventory has them.
	Missing []string
	// Edits are the manual changes that a sync would undo. Only PreviewManifests sets it.
	Edits []string
}

// SyncManifests applies the manifests with Talos's field manager and inventory, and waits for their
// workloads until ctx ends. It deletes no object, and restarts kube-proxy or Flannel if it changes
// their ConfigMap.
func (c *Client) SyncManifests(ctx context.Context, manifests Manifests) (ManifestReport, error) {
	ctx = klog.NewContext(ctx, logr.Discard())
	s, err := c.surveyManifests(ctx, manifests)
	if err != nil {
		return ManifestReport{}, failure("reading the manifests' objects", err)
	}
	if err := s.pruneInventory(ctx); err != nil || manifests.CheckOnly {
		return s.report, failure("updating the manifest inventory", err)
	}
	restarts, err := s.markRestarts(ctx)
	if err != nil {
		return s.report, failure("marking DaemonSets for a restart", err)
	}
	manager, err := ssa.NewManager(ctx, c.RESTConfig(), constants.KubernetesFieldManagerName, inventory.Namespace, inventory.Name)
	if err != nil {
		return s.report, err
	}
	defer manager.Close()
	objects := slices.Concat(s.existing, s.missing)
	if _, err := manager.Apply(ctx, objects, ssa.ApplyOptions{NoPrune: true, InventoryPolicy: ssa.InventoryPolicyAdoptIfNoInventory}); err != nil {
		return s.report, fmt.Errorf("applying the manifests: %s", clean(err.Error()))
	}
	for _, daemonSet := range restarts {
		if err := s.restart(ctx, daemonSet); err != nil {
			return s.report, failure("restarting "+daemonSet.Name, err)
		}
	}
	return s.report, c.awaitWorkloads(ctx, s.api, objects)
}

// PreviewManifests reports what a sync would undo or leave. It writes nothing, unlike the diff of
// go-kubernetes, which creates the inventory.
func (c *Client) PreviewManifests(ctx context.Context, manifests Manifests) (ManifestReport, error) {
	ctx = klog.NewContext(ctx, logr.Discard())
	s, err := c.surveyManifests(ctx, manifests)
	if err != nil {
		return ManifestReport{}, failure("reading the manifests' objects", err)
	}
	for _, o := range s.missing {
		s.report.Edits = append(s.report.Edits, objectName(o)+" (deleted)")
	}
	for _, o := range s.existing {
		// Without force, each field that another manager has changed is a conflict.
		err := s.api.Apply(ctx, client.ApplyConfigurationFromUnstructured(o), client.DryRunAll, client.FieldOwner(constants.KubernetesFieldManagerName))
		if err != nil && !apierrors.IsConflict(err) {
			return s.report, failure("comparing "+objectName(o), err)
		}
		if fields := editedFields(err); len(fields) > 0 {
			s.report.Edits = append(s.report.Edits, fmt.Sprintf("%s (%s)", objectName(o), clean(strings.Join(fields, ", "))))
		}
	}
	return s.report, nil
}

func editedFields(conflict error) (fields []string) {
	status, ok := errors.AsType[*apierrors.StatusError](conflict)
	if !ok || status.ErrStatus.Details == nil {
		return nil
	}
	for _, cause := range status.ErrStatus.Details.Causes {
		// Before 1.13, Talos did not use server-side apply, so it can conflict with itself.
		if !strings.Contains(cause.Message, strconv.Quote(constants.KubernetesFieldManagerName)) {
			fields = append(fields, cause.Field)
		}
	}
	slices.Sort(fields)
	return slices.Compact(fields)
}

func objectName(o *unstructured.Unstructured) string { return clean(ssa.FormatObjectPath(o)) }
