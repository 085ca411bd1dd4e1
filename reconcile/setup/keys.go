package setup

import (
	"fmt"
	"net/url"
	"os"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/file/boundedfile"
	"ichor.maesh.dev/internal/file/fileloader"
	"ichor.maesh.dev/internal/file/userfile"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos/secretbundle"
)

// LoadIdentities reads age identity files. An empty list is not an error.
func LoadIdentities(files []string) (*sealed.Identities, error) {
	identities, err := sealed.LoadIdentities(files...)
	if err != nil {
		return nil, fmt.Errorf("--age-identity: %w", err)
	}
	return identities, nil
}

// IdentityLoader returns a function that reads the identity files again when they have changed, so that a
// correction needs no restart.
func (b Backend) IdentityLoader() func() (*sealed.Identities, error) {
	read := func() (*sealed.Identities, error) { return LoadIdentities(b.Identities) }
	return (&fileloader.Loader[*sealed.Identities]{What: "--age-identity", Files: b.Identities, Read: read}).Load
}

// Keys reads the credentials. The result follows later changes of the file.
func (b Backend) Keys(scrubber *scrub.Scrubber) (*objectstore.S3Credentials, error) {
	loader := &fileloader.Loader[*objectstore.S3Credentials]{What: "reading the file", Files: []string{b.Credentials}}
	loader.Read = func() (*objectstore.S3Credentials, error) {
		identities, err := LoadIdentities(b.Identities)
		if err != nil {
			return nil, err
		}
		keys, err := ReadS3Keys(b.Credentials, identities)
		if err != nil {
			return nil, err
		}
		scrubber.Add(keys.SecretAccessKey, keys.SessionToken)
		// A pipe can be read only once.
		if info, err := os.Stat(b.Credentials); err == nil && info.Mode().IsRegular() {
			keys.Reload = loader.Load
		}
		return keys, nil
	}
	keys, err := loader.Load()
	if err != nil {
		return nil, failure.New(fmt.Errorf("--state-credentials %s: %w", b.Credentials, err), "")
	}
	return keys, nil
}

// ReadS3Keys reads a credentials file, which may be encrypted.
func ReadS3Keys(file string, identities *sealed.Identities) (*objectstore.S3Credentials, error) {
	data, err := boundedfile.Read(file)
	if err != nil {
		return nil, err
	}
	if data, _, err = identities.Open(file, data); err != nil {
		return nil, err
	}
	return objectstore.ParseS3Credentials(data)
}

// Sealer returns the sealer that authenticates a cluster's state.
func Sealer(bundle *secretbundle.Bundle) (*statefile.Sealer, error) {
	material := bundle.SealingMaterial()
	return statefile.NewSealer(material.ClusterID, material.EncryptionSecret, "")
}

// HideGitSecrets tells the scrubber the repository's credentials. The source reports those that cannot be read.
func HideGitSecrets(scrubber *scrub.Scrubber, git gitsource.Config) {
	if parsed, err := url.Parse(git.URL); err == nil && parsed.User != nil {
		password, _ := parsed.User.Password()
		scrubber.Add(password)
	}
	for _, file := range []string{git.TokenFile, git.PasswordFile, git.SSHPassphraseFile} {
		// Reading a pipe would leave nothing for the source.
		if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
			continue
		}
		if text, err := boundedfile.Read(file); err == nil {
			whole, _ := userfile.Secret(text)
			token, _ := userfile.Token(text)
			scrubber.Add(whole, token)
		}
	}
}
