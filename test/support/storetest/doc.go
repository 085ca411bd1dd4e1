// Package storetest provides an in-memory [objectstore.Store], a fault-injecting wrapper and a
// conformance suite for Store implementations.
package storetest
