// Package localhead compares the HEAD of the user's checkout with the commit that a cluster has.
package localhead

import (
	"cmp"
	"fmt"
	"slices"
	"sync"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Options describe a checkout.
type Options struct {
	// Checkout is nil if there is none.
	Checkout *access.Checkout
	// Watched is set if the agent reads this checkout instead of its remote.
	Watched bool
	// Apply, Push and Pull are the shell commands that apply, push and update HEAD.
	Apply, Push, Pull string
}

// Head is a checkout's HEAD at one moment. It uses no network, and is safe for concurrent use.
type Head struct {
	options  Options
	checkout *access.Checkout
	revision *gitsource.Revision

	// The clusters of a fleet mostly ask the same questions, so the answers are kept.
	mu        sync.Mutex
	relations map[string]relation
	sameFiles map[string]bool
}

// Read returns nil if there is no checkout, or if it has no commit.
func Read(options Options) *Head {
	checkout := options.Checkout
	if checkout == nil {
		return nil
	}
	revision, err := checkout.Revision("HEAD")
	if err != nil {
		return nil
	}
	return &Head{options: options, checkout: checkout, revision: revision, relations: map[string]relation{}, sameFiles: map[string]bool{}}
}

// Status returns what a status says about the checkout, or nil. h may be nil.
func (h *Head) Status(c *status.ClusterStatus) *status.CheckoutStatus {
	return cmp.Or(h.Compare(c), h.Behind(c))
}

// Compare returns nil unless HEAD is known not to have reached the cluster. h may be nil.
func (h *Head) Compare(c *status.ClusterStatus) *status.CheckoutStatus {
	if h == nil {
		return nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	attempted := h.relationOf(c.Sync.Attempted.Hash)
	if attempted.hasHead() || !h.declares(c) {
		return nil
	}
	if c.Freshness.ByApply {
		if attempted == unknown || h.hasFilesOf(c.Sync.Attempted.Hash) {
			return nil
		}
		status := h.report("is not applied to "+c.Name, h.options.Apply)
		if h.deletes(c) { // A run applies only the clusters that HEAD declares.
			status = h.report(fmt.Sprintf("no longer declares %s, so its machines run unmanaged; to finish retiring it, delete %[1]s/ in the state", c.Name), "")
		}
		status.Due = true
		return status
	}
	if unpushed := h.compareWithBranch(c.Branch); unpushed != nil {
		return unpushed
	}
	if attempted == unknown {
		return nil // The cluster may have a later commit that was not fetched.
	}
	status := h.report("is not applied to "+c.Name+" yet", "")
	status.Due = true
	return status
}

func (h *Head) isPublished(branch *clusterstate.Branch) bool {
	return slices.ContainsFunc(branch.Commits, func(c clusterstate.Commit) bool { return c.Hash == h.revision.Commit })
}

func (h *Head) relationOfWatched(branch *clusterstate.Branch) relation {
	if h.options.Watched {
		return h.relationOf("refs/heads/" + branch.Name)
	}
	return h.relationOf("refs/remotes/origin/" + branch.Name)
}

// Behind returns nil unless a remedy would revert a commit on top of a HEAD that lacks the cluster's
// newest one. h may be nil.
func (h *Head) Behind(c *status.ClusterStatus) *status.CheckoutStatus {
	if h == nil || c.Runner != remedy.Agent || !slices.ContainsFunc(c.Problems, revertsOnHead) {
		return nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	attempted := h.relationOf(c.Sync.Attempted.Hash)
	if attempted != unknown && attempted != followsHead || !h.declares(c) {
		return nil
	}
	return h.report("is behind the branch that the agent watches", h.options.Pull)
}

func revertsOnHead(p status.Problem) bool {
	return slices.ContainsFunc(p.Remedies, func(r remedy.Remedy) bool { return r.Runs("git", "revert") && !r.Runs("git", "fetch") })
}

// compareWithBranch returns nil unless the branch that the agent watches is known to lack HEAD.
func (h *Head) compareWithBranch(branch *clusterstate.Branch) *status.CheckoutStatus {
	if branch == nil || branch.Name == "" {
		return nil
	}
	if h.isPublished(branch) || h.relationOfWatched(branch) != lacksHead {
		return nil
	}
	status := h.report("is not merged into "+branch.Name+", which the agent watches", "")
	if h.relationOf("refs/heads/"+branch.Name) == isHead {
		status = h.report("is not pushed", h.options.Push)
	}
	status.Unpushed = true
	return status
}

func (h *Head) report(predicate, command string) *status.CheckoutStatus {
	r := h.revision
	return &status.CheckoutStatus{
		Head:    clusterstate.Commit{Hash: r.Commit, Subject: r.Subject, Author: r.Author},
		Message: fmt.Sprintf("HEAD (%.12s) %s", r.Commit, predicate),
		Command: command,
	}
}

// declares is false in the checkout of another fleet, even if that has a cluster of the same name.
func (h *Head) declares(c *status.ClusterStatus) bool {
	fleet, _ := h.checkout.FleetsAt(h.revision).Outline(c.Name)
	if cluster := fleet.Cluster(c.Name); cluster != nil {
		return cluster.Spec.ID == c.ID
	}
	// HEAD may have broken or deleted the cluster's file.
	return c.Reason != "NoCluster" && h.relationOf(c.Sync.Attempted.Hash) == lacksHead
}

// deletes reports whether HEAD lacks a cluster, and has no broken file that may declare it.
func (h *Head) deletes(c *status.ClusterStatus) bool {
	fleet, problems := h.checkout.FleetsAt(h.revision).Outline(c.Name)
	return fleet.Cluster(c.Name) == nil && len(problems) == 0
}
