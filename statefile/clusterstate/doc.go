// Package clusterstate has the types of a cluster's stored [State] and history. It does no I/O.
// docs/dev/formats.md describes each field.
package clusterstate
