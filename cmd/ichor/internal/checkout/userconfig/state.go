package userconfig

import (
	"cmp"
	"path/filepath"

	"ichor.maesh.dev/internal/file/fileurl"
)

// DefaultState returns the --state of a user who has set none, or "" if there is no home directory.
func DefaultState(getenv func(string) string) string {
	dir := join(stateHome(getenv), "ichor")
	if dir == "" {
		return ""
	}
	return fileurl.Native.URL(dir)
}

// DefaultBackupRoot returns the --backup-root of a user who has set none, or "" if there is no home directory.
func DefaultBackupRoot(getenv func(string) string) string {
	return join(stateHome(getenv), "ichor-backups")
}

// BackupRootBeside returns the directory for backups beside that of a state.
func BackupRootBeside(state string) string { return filepath.Clean(state) + "-backups" }

// LogDir returns the directory for the logs of foreground runs, or "" if there is no home directory.
// It is outside the default state, whose directories are clusters.
func LogDir(getenv func(string) string) string { return join(stateHome(getenv), "ichor-logs") }

func stateHome(getenv func(string) string) string {
	return cmp.Or(join(getenv("XDG_STATE_HOME")), join(Home(getenv), ".local", "state"))
}
