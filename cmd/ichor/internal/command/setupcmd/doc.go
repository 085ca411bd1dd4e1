// Package setupcmd has the commands that add clusters and machines to a fleet: init, import, discover,
// approve and schematic.
package setupcmd
