package decide

import (
	"maps"
	"slices"

	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// With spec.rollout.after, a change to a file that two clusters use goes to one of them first. That cluster
// records the contents with which its commits succeed, and its follower waits until the record has the new ones.

// maxDigests is how many contents of one file a record keeps. They let through a revert, and a follower that lags.
const maxDigests = 10

// trackSharedWait starts or ends the follower's wait. A wait that has ended does not start again for the same change,
// so an outage of the other cluster stops no rollout halfway.
func trackSharedWait(d *steps.Decision) {
	p := d.In.Promotion()
	if d.In.Cluster.Object.Spec.Rollout.After == nil {
		d.Next.SharedWait = nil
		return
	}
	if p.Upstream == nil {
		return // A forecast reads no other cluster, and keeps the stored wait.
	}
	files := slices.DeleteFunc(slices.Sorted(maps.Keys(p.Shared)), func(file string) bool {
		return hasSucceeded(p.Upstream.Succeeded, file, p.Shared[file])
	})
	d.Next.SharedWait = nil
	if len(files) > 0 {
		d.Next.SharedWait = &clusterstate.SharedWait{Base: p.Base, Files: files}
	}
}

// hasSucceeded reports whether a commit has succeeded with a file's content, or without the file if digest is "".
func hasSucceeded(record *clusterstate.SucceededFiles, file, digest string) bool {
	if record == nil {
		return false
	}
	if digest == "" {
		return len(record.Digests[file]) == 0
	}
	return slices.Contains(record.Digests[file], digest)
}

// trackSucceededFiles records the files of a successful commit. It must run after the status is written,
// because succeeded assesses that.
func trackSucceededFiles(d *steps.Decision, succeeded func(*clusterstate.State) bool) {
	p, was := d.In.Promotion(), d.Next.Succeeded
	if !p.Followed {
		d.Next.Succeeded = nil
		return
	}
	record := withSuccess(was, p.Files)
	unchanged := was != nil && maps.EqualFunc(was.Digests, record.Digests, slices.Equal)
	if !unchanged && succeeded(d.Next) {
		d.Next.Succeeded = record
	}
}

// withSuccess returns the record after a success with the given files. was may be nil.
func withSuccess(was *clusterstate.SucceededFiles, files map[string]string) *clusterstate.SucceededFiles {
	record := &clusterstate.SucceededFiles{}
	if len(files) > 0 {
		record.Digests = map[string][]string{}
	}
	for file, digest := range files {
		var earlier []string
		if was != nil {
			earlier = was.Digests[file]
		}
		// A revert rejects the contents that followed, so they must succeed again.
		if n := slices.Index(earlier, digest); n >= 0 {
			earlier = earlier[:n]
		}
		earlier = earlier[max(0, len(earlier)+1-maxDigests):]
		record.Digests[file] = append(slices.Clone(earlier), digest)
	}
	return record
}
