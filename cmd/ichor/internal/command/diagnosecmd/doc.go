// Package diagnosecmd has the commands that only read from a machine, and support.
package diagnosecmd
