// Package backup takes, stores and verifies etcd snapshots.
//
// A snapshot is one member's bbolt file followed by a 32-byte SHA-256 trailer, as Talos streams it.
// [Take] tries each control plane until it receives a complete stream, which it encrypts into a
// private local file. Nothing is uploaded before the trailer is verified. The stored object is an
// age file whose passphrase derives from the cluster's secrets bundle, so the bundle, one object
// and the standard age command are enough to recover the data.
//
// The storage format is stable and specified in docs/dev/formats.md. Member selection, scheduling and
// retention are pure functions; buckets and nodes are accessed through small interfaces.
package backup
