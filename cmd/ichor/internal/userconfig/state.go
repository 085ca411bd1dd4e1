package userconfig

import (
	"cmp"

	"ichor.maesh.dev/internal/fileurl"
)

// DefaultState returns the --state of a user who has set none, or "" if there is no home directory.
func DefaultState(getenv func(string) string) string {
	dir := join(cmp.Or(join(getenv("XDG_STATE_HOME")), join(Home(getenv), ".local", "state")), "ichor")
	if dir == "" {
		return ""
	}
	return fileurl.Native.URL(dir)
}
