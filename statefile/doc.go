// Package statefile persists the agent's state for each cluster in an S3 bucket or a directory.
//
// A [Store] is a flat set of small objects with conditional writes. [OpenS3] and [OpenFolder] open
// one, and [Probe] verifies that it enforces conditions. Three mechanisms build on it:
//   - A [Cluster] is a handle to one cluster's state.json, which is read with [Cluster.Load] and
//     changed only by compare-and-swap with [Cluster.Swap]. The state is authenticated ("sealed")
//     with a key derived from the cluster's secrets bundle, and rejected if forged or rolled back.
//     [Cluster.TakeOver] records a new writer, which fences off the previous one.
//   - Audit events stay in the state until they have been written as separate objects, so a crash
//     cannot fork their chain or leave a gap.
//   - A [Lease] distributes clusters among agents. It provides no fencing; the state does.
//
// The stores use three internal packages: awschain finds credentials, s3http limits responses and
// measures clock skew, and netfs detects network file systems.
//
// See docs/dev/formats.md for the object formats, which every later release reads. An object with an
// unknown, newer version is rejected and never rewritten.
package statefile
