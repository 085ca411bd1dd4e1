// Package storetest provides an in-memory [statefile.Store], a fault-injecting wrapper and a
// conformance suite for Store implementations.
package storetest
