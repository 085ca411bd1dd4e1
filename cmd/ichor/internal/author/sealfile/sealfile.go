// Package sealfile writes an encrypted file for the recipients that a checkout lists.
package sealfile

import (
	"fmt"
	"path/filepath"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/localpath"
	"ichor.maesh.dev/internal/file/boundedfile"
	"ichor.maesh.dev/internal/file/wholefile"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/sealed"
)

// Write seals data and writes it as a whole or not at all; it gives the number of recipients.
// list is the file with the recipients, or "" for the nearest one.
func Write(out string, data []byte, list string, force bool) (int, error) {
	if !force && localpath.Exists(out) {
		return 0, failure.Refuse(fmt.Errorf("%s already exists and may be the only copy of its secret", out), "move it away, or use --out to write another file")
	}
	if list == "" {
		list = NearestRecipients(filepath.Dir(out))
	}
	text, err := boundedfile.Read(list)
	if err != nil {
		return 0, failure.New(fmt.Errorf("cannot read the recipients for %s: %w", out, err), "add one age public key per line to "+list+", or set --recipients")
	}
	recipients, err := sealed.ParseRecipients(list, text)
	if err != nil {
		return 0, failure.New(err, "")
	}
	sealedText, err := sealed.Seal(recipients, data)
	if err != nil {
		return 0, failure.New(err, "")
	}
	if err := wholefile.Save(out, sealedText, 0o644, force); err != nil {
		return 0, failure.New(fmt.Errorf("writing %s: %w", out, err), "")
	}
	return len(recipients), nil
}

// NearestRecipients returns the recipients.txt in a directory or, within a Git checkout, above it.
// If there is none, it returns the one that the directory should have.
func NearestRecipients(dir string) string {
	beside, found := filepath.Join(dir, "recipients.txt"), ""
	for at, _ := filepath.Abs(dir); at != filepath.Dir(at); at = filepath.Dir(at) {
		if list := filepath.Join(at, "recipients.txt"); found == "" && localpath.Exists(list) {
			found = list
		}
		if localpath.Exists(filepath.Join(at, ".git")) {
			if found != "" && !localpath.Exists(beside) {
				return found
			}
			break
		}
	}
	return beside
}
