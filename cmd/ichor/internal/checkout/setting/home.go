package setting

import (
	"errors"
	"path/filepath"
	"strings"
)

// ExpandHome replaces the ~ at the start of a path. A shell does not do so after an equals sign or
// in quotes, and nothing does so in a file or in a service's variables.
func ExpandHome(value, home string) (string, error) {
	rest, found := strings.CutPrefix(value, "~")
	if !found || rest != "" && rest[0] != '/' && rest[0] != filepath.Separator {
		return value, nil
	}
	if home == "" {
		return "", errors.New("cannot expand ~, because the home directory is unknown; use an absolute path")
	}
	return filepath.Join(home, rest), nil
}
