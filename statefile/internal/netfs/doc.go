// Package netfs detects network file systems, whose locks and renames other machines may not see.
package netfs
