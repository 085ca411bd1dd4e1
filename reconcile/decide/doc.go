// Package decide makes one decision for a cluster and sets its conditions. It does no I/O.
package decide
