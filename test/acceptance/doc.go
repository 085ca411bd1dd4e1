// Package acceptance takes one cluster through its whole life, on real or simulated machines, using
// only Git, the ichor binary and the Talos and Kubernetes APIs. Run it with `make test-talos`; see
// docs/dev/acceptance.md.
package acceptance
