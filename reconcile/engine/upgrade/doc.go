// Package upgrade decides Talos and Kubernetes upgrades. It does no I/O.
//
// A commit that changes a target records a request (request.go). Next then works through the
// requests: Talos with its config (talos.go, node.go, config.go), then Kubernetes (kubernetes.go),
// each on one machine at a time. Workers may go in waves (wave.go). Progress is always read from
// the nodes.
//
// For spec.rollout.after, one cluster records how long it has run each version (soak.go), and
// another waits for that record (promotion.go).
package upgrade
