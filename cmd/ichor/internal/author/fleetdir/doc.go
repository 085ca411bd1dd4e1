// Package fleetdir adds clusters and schemas to the directory of a fleet, for init and import. Adding a
// cluster replaces no file, and leaves nothing behind if it fails. Package scaffold makes the text.
package fleetdir
