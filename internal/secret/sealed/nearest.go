package sealed

import (
	"errors"
	"io/fs"
	"path"

	"ichor.maesh.dev/internal/file/boundedfile"
)

// ErrNoRecipientsFile reports that no recipients.txt applies to a file.
var ErrNoRecipientsFile = errors.New("no recipients.txt in its directory or any parent")

// NearestRecipients reads the recipients.txt in or above a file's directory, and returns its name.
func NearestRecipients(tree fs.FS, name string) (string, []byte, error) {
	for folder := path.Dir(name); ; folder = path.Dir(folder) {
		list := path.Join(folder, "recipients.txt")
		text, err := boundedfile.ReadFS(tree, list)
		if err == nil || !errors.Is(err, fs.ErrNotExist) {
			return list, text, err
		}
		if folder == "." {
			return "", nil, ErrNoRecipientsFile
		}
	}
}
