// Package decidetest supports the tests of reconcile and its internal packages. It runs decisions
// against the cluster model without I/O, interprets transcripts, and signs operations and commits.
//
// It imports the decision packages, so their tests can use it only from an external test package.
package decidetest
