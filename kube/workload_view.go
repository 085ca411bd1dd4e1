package kube

import (
	"context"
	"net/netip"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"ichor.maesh.dev/kube/workload"
)

// Workloads answers a query completely, or fails. It keeps only a summary of each page that it reads.
func (c *Client) Workloads(ctx context.Context, q workload.Query) (workload.View, error) {
	r := workloadReader{
		Client:    c,
		query:     q,
		view:      workload.View{Nodes: map[string]workload.Node{}, Owners: map[workload.Ref]workload.Owner{}},
		queried:   map[workload.Ref]bool{},
		wanted:    map[workload.Ref]bool{},
		selectors: map[workload.Ref]string{},
		replicas:  map[string]int{},
		warnings:  map[types.UID]string{},
	}
	if len(q.Owners) > 0 {
		r.view.ReadySince = map[workload.Ref][]time.Time{}
		r.view.ReadyOn = map[workload.Ref][]string{}
	}
	if q.Placements {
		r.view.Placements = map[workload.Ref]workload.Placement{}
	}
	if q.NewPods {
		r.view.Services = map[netip.Addr]bool{}
		r.view.Runtimes = map[string]bool{}
		r.view.Schedulers = map[string]bool{}
		r.runtimeClasses = map[string]bool{}
	}
	for _, ref := range q.Owners {
		r.queried[ref] = true
		r.wanted[ref] = true
	}
	if err := r.readNodes(ctx); err != nil {
		return workload.View{}, err
	}
	if err := r.readOwners(ctx); err != nil {
		return workload.View{}, failure("listing the cluster's workloads", err)
	}
	if q.Operators {
		if err := r.findOperators(ctx); err != nil {
			return workload.View{}, failure("listing the pods of operators", err)
		}
	}
	for _, list := range r.podLists() {
		if err := r.readOwnedPods(ctx, list); err != nil {
			return workload.View{}, failure("listing the pods of "+list.owners[0].Name, err)
		}
	}
	if q.NewPods {
		if err := r.readNeeds(ctx); err != nil {
			return workload.View{}, err
		}
	}
	if q.Manager {
		r.view.Manager = c.viewManagerLease(ctx)
	}
	return r.view, nil
}

// workloadReader builds one view.
type workloadReader struct {
	*Client
	query workload.Query
	view  workload.View
	// queried has Query.Owners, and wanted also has the owners of the pods on Query.Nodes.
	queried, wanted map[workload.Ref]bool
	// selectors has the label selector of each queried owner that exists and is not an operator's.
	selectors map[workload.Ref]string
	// replicas estimates the number of pods by namespace, and in total under metav1.NamespaceAll.
	replicas map[string]int
	// warnings has the result for each pod or owner whose events were read.
	warnings map[types.UID]string
	// runtimeClasses has the names that pods and templates use.
	runtimeClasses map[string]bool
}

// eachPage calls visit for each page of a list.
func eachPage[Page metav1.ListInterface](ctx context.Context, c *Client,
	list func(context.Context, metav1.ListOptions) (Page, error), options metav1.ListOptions, visit func(Page),
) error {
	_, err := pages(ctx, c, list, options, func(page Page) []struct{} {
		visit(page)
		return nil
	})
	return err
}
