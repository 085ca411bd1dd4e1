// Package kube reads, cordons, drains and deletes Kubernetes Nodes.
//
// A [Client] fails over between API servers, one per control plane. Reads are retried on the next
// server. A write is retried only after a read shows that it had no effect. Writes carry the
// observed UID, and updates also the resource version, so that a delayed request is harmless.
//
// [ErrUnavailable] is an expected result, because Ichor repairs clusters while their API is down.
//
// A drain consists of repeated calls to [Client.Evict], which requests evictions and reports what
// remains without waiting. The kubectl drain package selects the pods, and the API server decides
// whether each may be evicted.
//
// Names and messages from the cluster are untrusted. Unless noted otherwise, they are stripped of
// control characters before they are returned.
package kube
