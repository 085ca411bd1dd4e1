// Package decide makes one decision for one cluster and writes the resulting conditions. It does no I/O.
package decide
