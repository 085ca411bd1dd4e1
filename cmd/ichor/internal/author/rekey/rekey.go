// Package rekey re-encrypts the age files in a repository for their current recipients.
package rekey

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/change"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/sealed"
)

// MaxFileSize limits the size of a secret file, in bytes.
const MaxFileSize = 4 << 20

// Plan holds re-encrypted files that are not yet written.
type Plan struct {
	Files []*File
	Notes []string

	repo       *change.Repository
	identities *sealed.Identities
}

// File is one encrypted file. Paths are slash-separated and relative to the repository.
type File struct {
	Name, RecipientsFile string
	Recipients           []sealed.Recipient
	RecipientsBefore     int
	Verified             bool
	Since                string
	Added, Removed       []string
	HistoryProblem       string

	mode                  fs.FileMode
	old, plain, encrypted []byte
}

// Prepare decrypts, validates and re-encrypts all files in memory, so that errors occur before
// anything is written. The label names the searched path in errors.
func Prepare(ctx context.Context, repo *change.Repository, label string, identities *sealed.Identities) (*Plan, error) {
	p := &Plan{repo: repo, identities: identities}
	names, err := p.find()
	if err != nil {
		return nil, failure.New(err, "")
	}
	if len(names) == 0 {
		return nil, failure.New(fmt.Errorf("%s contains no *.age files", label), "specify the path of a fleet repository "+
			"or a directory in it")
	}
	for _, name := range names {
		file, err := p.decrypt(name)
		if err != nil {
			return nil, err
		}
		p.Files = append(p.Files, file)
	}
	if err := p.checkBundles(); err != nil {
		return nil, err
	}
	for _, file := range p.Files {
		if err := p.encrypt(file); err != nil {
			return nil, err
		}
		p.compareWithGit(ctx, file)
	}
	return p, nil
}

// find lists the encrypted files. Like the document loader, it skips symlinks and dot files.
func (p *Plan) find() ([]string, error) {
	var names []string
	err := fs.WalkDir(p.repo.Tree, p.repo.Roots[0], func(name string, entry fs.DirEntry, err error) error {
		switch hidden := strings.HasPrefix(entryName(entry, name), ".") && name != p.repo.Roots[0]; {
		case err != nil:
			return err
		case entry.IsDir() && hidden:
			return fs.SkipDir
		case entry.IsDir() || hidden || path.Ext(name) != ".age":
			return nil
		case !entry.Type().IsRegular():
			p.Notes = append(p.Notes, fmt.Sprintf("skipped the symbolic link %s; rekey its target instead", name))
			return nil
		}
		names = append(names, name)
		return nil
	})
	return names, err
}

func entryName(entry fs.DirEntry, name string) string {
	if entry == nil {
		return path.Base(name)
	}
	return entry.Name()
}

// decrypt reads a file's plaintext and its new recipients.
func (p *Plan) decrypt(name string) (*File, error) {
	file := &File{Name: name}
	info, err := fs.Stat(p.repo.Tree, name)
	if err != nil {
		return nil, failure.New(err, "")
	}
	if info.Size() > MaxFileSize {
		return nil, failure.New(fmt.Errorf("%s is %d bytes; the limit for an encrypted file is %d MiB", name, info.Size(), MaxFileSize>>20), "move it away, or rename it if it is not a secret")
	}
	file.mode = info.Mode().Perm()
	if file.old, err = fs.ReadFile(p.repo.Tree, name); err != nil {
		return nil, failure.New(err, "")
	}
	if !sealed.IsSealed(file.old) {
		return nil, failure.Refuse(fmt.Errorf("%s is not encrypted; nothing was changed", name), "encrypt it with 'ichor secrets seal', "+
			"and rotate the secret if it was ever pushed")
	}
	if file.RecipientsBefore, err = sealed.CountRecipients(file.old); err != nil {
		return nil, failure.New(fmt.Errorf("cannot decrypt %s: %w", name, err), "restore it from Git history, or move it "+
			"away; nothing was changed")
	}
	if file.plain, _, err = p.identities.Open(name, file.old); err != nil {
		return nil, failure.New(err, "nothing was changed; rekey must be able to decrypt every file")
	}
	if file.RecipientsFile, file.Recipients, err = RecipientsFor(p.repo.Tree, name); err != nil {
		return nil, err
	}
	return file, nil
}

// encrypt creates the new content and verifies it if one of the identities is a recipient.
func (p *Plan) encrypt(file *File) error {
	var err error
	if file.encrypted, err = sealed.Seal(file.Recipients, file.plain); err != nil {
		return failure.New(fmt.Errorf("%s: %w", file.RecipientsFile, err), "nothing was changed")
	}
	again, _, err := p.identities.Open(file.Name, file.encrypted)
	switch {
	case errors.Is(err, sealed.ErrOtherRecipients):
		return nil
	case err != nil:
		return failure.New(fmt.Errorf("re-encrypting %s: cannot decrypt the result: %w", file.Name, err), "nothing was changed")
	case !bytes.Equal(again, file.plain):
		return failure.New(fmt.Errorf("re-encrypting %s: the result differs from the original", file.Name), "nothing was changed")
	}
	file.Verified = true
	return nil
}
