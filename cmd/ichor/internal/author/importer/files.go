package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/limit/boundedexec"
	"ichor.maesh.dev/internal/yaml/yamllimit"
)

// Files reads the inputs of an import, and knows which of them are secret.
type Files struct {
	ReadFile func(name string) ([]byte, error)
	// Decrypt returns the plain text of a SOPS file.
	Decrypt func(name string) ([]byte, error)
	// Private is like the result of [GitPrivate]. It may be nil.
	Private func(name string) (reason string, err error)
	// Public names the files and directories that the user has declared not secret.
	Public []string
}

// File is a decrypted input.
type File struct {
	Text []byte
	// Encrypted is the text of a SOPS file before decryption, or nil.
	Encrypted []byte
	// Private says why the user keeps the content from readers of the repository, or is "".
	Private string
}

var (
	sopsMAC = regexp.MustCompile(`mac"?\s*[:=]\s*["']?ENC\[AES256_GCM,`)
	locked  = regexp.MustCompile(`^(\x00GITCRYPT|# STRONGBOX ENCRYPTED RESOURCE|-----BEGIN AGE ENCRYPTED FILE)`)
)

// IsSOPS reports whether a YAML, JSON, dotenv or INI file has SOPS's metadata.
func IsSOPS(text []byte) bool { return sopsMAC.Match(text) }

// IsLocked reports whether git-crypt or strongbox has not decrypted a file.
func IsLocked(text []byte) bool { return locked.Match(text) }

// CheckSize refuses a decrypted input that no parser would accept, before anything scans it.
func CheckSize(text []byte) error {
	if len(text) > yamllimit.MaxSize {
		return fmt.Errorf("the file is larger than %d MiB; make it smaller", yamllimit.MaxSize>>20)
	}
	return nil
}

// Open reads and decrypts a file.
func (f Files) Open(name string) (file File, err error) {
	if file.Text, err = f.ReadFile(name); err != nil {
		return file, err
	}
	switch {
	case IsSOPS(file.Text):
		file.Encrypted, file.Private = file.Text, "SOPS encrypts the file"
		file.Text, err = f.Decrypt(name)
	case f.Private != nil:
		if file.Private, err = f.Private(name); file.Private != "" && IsLocked(file.Text) {
			err = errors.New("the file is still encrypted; unlock the repository first")
		}
	}
	if err = cmp.Or(err, CheckSize(file.Text)); err != nil {
		return file, fmt.Errorf("%s: %w", name, err)
	}
	if slices.ContainsFunc(f.Public, func(public string) bool { return SameFile(public, name) || SameFile(public, filepath.Dir(name)) }) {
		file.Encrypted, file.Private = nil, ""
	}
	return file, nil
}

// SameFile reports whether two paths are equal once they are absolute.
func SameFile(a, b string) bool {
	a, _ = filepath.Abs(a)
	b, _ = filepath.Abs(b)
	return a == b
}

// SOPS returns a function that decrypts files with the user's sops program and keys.
func SOPS(ctx context.Context) func(name string) ([]byte, error) {
	return func(name string) ([]byte, error) {
		name, err := filepath.Abs(name) // A relative name could be taken for a flag.
		if err != nil {
			return nil, err
		}
		text, err := boundedexec.Output(exec.CommandContext(ctx, "sops", "--decrypt", name))
		if errors.Is(err, boundedexec.ErrTooLarge) {
			return nil, fmt.Errorf("sops was stopped: %w; check that this is the right file", err)
		}
		if exit, ok := errors.AsType[*exec.ExitError](err); ok {
			first, _, _ := strings.Cut(string(exit.Stderr), "\n")
			return nil, fmt.Errorf("sops cannot decrypt the file (%s); check that 'sops --decrypt' works on it", first)
		}
		if err != nil {
			return nil, fmt.Errorf("the file is encrypted and needs the sops program: %w", err)
		}
		return text, nil
	}
}
