// Package secretedit replaces the content of an encrypted file, and keeps its recipients.
package secretedit

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"ichor.maesh.dev/cmd/ichor/internal/author/rekey"
	"ichor.maesh.dev/cmd/ichor/internal/author/sealfile"
	"ichor.maesh.dev/internal/file/boundedfile"
	"ichor.maesh.dev/internal/file/wholefile"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/problem/remedy"
)

// Options say how to open a file.
type Options struct {
	Identities *sealed.Identities
	// Recipients is the file that lists them, or "" for the nearest recipients.txt.
	Recipients string
	// Home is the user's home directory, and Paths are the fleet's saved directories.
	Home  string
	Paths []string
}

// File is an encrypted file as it was when it was opened.
type File struct {
	Plain      []byte
	Recipients []sealed.Recipient

	// name is as the user typed it, and path is absolute and without links.
	name, path string
	mode       fs.FileMode
	encrypted  []byte
	identities *sealed.Identities
	// list is the file that names the recipients, and listed is its content.
	list   string
	listed []byte
	// fleet is nil for a file outside any checkout or fleet.
	fleet *surroundings
}

// Open decrypts a file. It fails if saving the file would change its recipients, so that no edit is made in vain.
func Open(ctx context.Context, name string, options Options) (*File, error) {
	f := &File{name: name, identities: options.Identities}
	if err := f.read(); err != nil {
		return nil, err
	}
	var err error
	f.fleet, err = openSurroundings(f.path, options)
	if err != nil {
		return nil, err
	}
	if err = f.findRecipients(ctx, options.Recipients); err == nil {
		err = f.checkNotBrokenBundle()
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// Close releases the checkout.
func (f *File) Close() {
	if f.fleet != nil {
		_ = f.fleet.repo.Close()
	}
}

func (f *File) read() error {
	info, err := os.Stat(f.name)
	if err != nil {
		return failure.New(err, "name an encrypted file, restore it with 'git restore', or create it with 'ichor secrets seal'")
	}
	f.mode = info.Mode().Perm()
	absolute, err := filepath.Abs(f.name)
	if err != nil {
		return failure.New(err, "")
	}
	f.path, err = filepath.EvalSymlinks(absolute)
	if err != nil {
		return failure.New(err, "")
	}
	f.encrypted, f.Plain, err = decrypt(f.name, f.identities)
	if err != nil {
		return err
	}
	if bytes.IndexByte(f.Plain, 0) >= 0 {
		return failure.Refuse(fmt.Errorf("%s does not contain text", f.name), "")
	}
	return nil
}

// decrypt returns the content of an encrypted file, and its plaintext.
func decrypt(name string, identities *sealed.Identities) (encrypted, plain []byte, err error) {
	if encrypted, err = boundedfile.Read(name); err != nil {
		return nil, nil, failure.New(err, "")
	}
	if !sealed.IsSealed(encrypted) {
		return nil, nil, failure.Refuse(fmt.Errorf("%s is not encrypted", name), "encrypt it with 'ichor secrets seal'")
	}
	if plain, err = identities.Decrypt(name, encrypted); err != nil {
		return nil, nil, failure.New(err, "")
	}
	return encrypted, plain, nil
}

// findRecipients reads the list of recipients. An age file does not name its recipients, so the list
// is compared with all that is known: the file's header, the user's identity and the Git history.
func (f *File) findRecipients(ctx context.Context, given string) error {
	list := given
	if list == "" {
		list = f.nearestRecipients()
	}
	text, err := boundedfile.Read(list)
	if err != nil {
		return failure.New(fmt.Errorf("cannot read the recipients for %s: %w", f.name, err), "set --recipients to a file with their public keys, one per line")
	}
	f.list = list
	f.listed = text
	f.Recipients, err = sealed.ParseRecipients(list, text)
	if err != nil {
		return failure.New(err, "")
	}
	header, err := sealed.ReadHeader(f.encrypted)
	if err != nil {
		return failure.New(err, "")
	}
	sample, err := sealed.Seal(f.Recipients, nil)
	if err != nil {
		return failure.New(fmt.Errorf("%s: %w", list, err), "")
	}
	_, err = f.identities.Decrypt(f.name, sample)
	omitsUser := errors.Is(err, sealed.ErrOtherRecipients)
	if err != nil && !omitsUser {
		return failure.New(err, "")
	}
	changedInGit := given == "" && f.fleet != nil && rekey.RecipientsChanged(ctx, f.fleet.repo, f.fleet.name, f.encrypted, f.Recipients)
	if !header.Matches(f.Recipients) || omitsUser || changedInGit {
		return failure.Refuse(fmt.Errorf("%s is encrypted for other recipients than %s lists", f.name, list),
			"set --recipients to the file's own list, or first run: ichor secrets rekey "+remedy.Quote(filepath.Dir(list)))
	}
	return nil
}

func (f *File) nearestRecipients() string {
	if f.fleet != nil {
		if list, _, err := sealed.NearestRecipients(f.fleet.repo.Tree, f.fleet.name); err == nil {
			return filepath.Join(f.fleet.repo.Dir, filepath.FromSlash(list))
		}
	}
	return sealfile.NearestRecipients(filepath.Dir(f.path))
}

// PlainName returns a base name from which an editor can tell the file's syntax.
func (f *File) PlainName() string {
	name := strings.TrimSuffix(filepath.Base(f.path), ".age")
	if filepath.Ext(name) == ".yaml" || !isMapping(f.Plain) && filepath.Ext(name) != "" {
		return name
	}
	return name + ".yaml"
}

// Save replaces the file as a whole, unless it or its recipients have changed since it was opened.
func (f *File) Save(text []byte) error {
	encrypted, err := sealed.Seal(f.Recipients, text)
	if err != nil {
		return err
	}
	if now, err := boundedfile.Read(f.path); err != nil || !bytes.Equal(now, f.encrypted) {
		return failure.Refuse(fmt.Errorf("%s was changed while you edited it, and your edit lacks that change", f.name), "")
	}
	// Someone who has been removed from the list must not get the new text.
	if now, err := boundedfile.Read(f.list); err != nil || !bytes.Equal(now, f.listed) {
		return failure.Refuse(fmt.Errorf("the recipients in %s were changed while you edited %s", f.list, f.name), "")
	}
	if err := wholefile.Save(f.path, encrypted, f.mode, true); err != nil {
		return fmt.Errorf("writing %s: %w", f.name, err)
	}
	return nil
}
