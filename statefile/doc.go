// Package statefile keeps each cluster's records in an object store. Package clusterstate has the
// types of the state, and package objectstore has the stores.
//
//   - A [Cluster] is a handle to one cluster's state.json, which is read with [Cluster.Load] and
//     changed only by compare-and-swap with [Cluster.Swap]. The state is authenticated ("sealed")
//     with a key derived from the cluster's secrets bundle, and rejected if forged or rolled back.
//     [Cluster.TakeOver] records a new writer, which fences off the previous one.
//   - Audit events stay in the state until they have been written as separate objects, so a crash
//     cannot fork their chain or leave a gap.
//   - A [Lease] distributes clusters among agents. It provides no fencing; the state does.
//
// See docs/dev/formats.md for the object formats and compatibility guarantees. An object with an
// unknown, newer version is rejected and never rewritten.
package statefile
