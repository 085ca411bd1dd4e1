// Package backupcmd has the commands under backup that read or write snapshots.
package backupcmd
