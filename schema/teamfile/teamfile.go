// Package teamfile has what the agent needs of the settings that a repository suggests to its users.
package teamfile

import (
	"io/fs"
	"regexp"
)

// Name is that of the file, at the root of the repository.
const Name = ".ichorteam"

// Keys are the same for everyone who works on a fleet. None of them names a key, a CA or a signer.
var Keys = []string{"state", "state-endpoint", "state-region", "state-addressing", "path", "via-state"}

var viaState = regexp.MustCompile(`(?m)^via-state: +["']?true["']?\s*(#.*)?$`)

// ProtectsBranch reports whether the team delivers operations through the state, which it does
// because its branch refuses pushes. Anyone who can push can change that, so it only affects advice.
func ProtectsBranch(repository fs.FS) bool {
	data, err := fs.ReadFile(repository, Name)
	return err == nil && viaState.Match(data)
}
