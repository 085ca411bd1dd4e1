// Package operationcmd has the commands that sign, list and follow operations: run-op, operation, and most of
// those under cluster, node and etcd.
package operationcmd
