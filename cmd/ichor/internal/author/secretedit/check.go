package secretedit

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/cmd/ichor/internal/author/rekey"
	"ichor.maesh.dev/internal/problem/failure"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/internal/yaml/yamllimit"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// Check returns what is wrong with a new text for the file. No problem quotes a secret.
func (f *File) Check(text []byte) []error {
	switch {
	case len(bytes.TrimSpace(text)) == 0:
		return []error{errors.New("the text is empty")}
	case len(text) > rekey.MaxFileSize:
		return []error{fmt.Errorf("the text is larger than %d MiB", rekey.MaxFileSize>>20)}
	case sealed.IsSealed(text):
		return []error{errors.New("the text is already encrypted")}
	}
	if bundle, err := talos.LoadBundle(f.Plain); err == nil {
		return asList(checkBundle(bundle, text))
	}
	if _, err := statefile.ParseS3Credentials(f.Plain); err == nil {
		_, err = statefile.ParseS3Credentials(text)
		return asList(err)
	}
	if f.fleet != nil {
		encrypted, err := sealed.Seal(f.Recipients, text)
		if err != nil {
			return []error{err}
		}
		if problems := f.fleet.newErrors(encrypted, f.identities); len(problems) > 0 {
			return problems
		}
	}
	return asList(checkSyntax(f.Plain, text))
}

func asList(err error) []error {
	if err == nil {
		return nil
	}
	return []error{err}
}

// checkBundle lets no value of a bundle change. Machines, backups and the state depend on each of them.
func checkBundle(old *talos.Bundle, text []byte) error {
	edited, err := talos.LoadBundle(text)
	if err != nil {
		return err
	}
	before, errBefore := old.Marshal()
	after, errAfter := edited.Marshal()
	if err := errors.Join(errBefore, errAfter); err != nil {
		return err
	}
	if !bytes.Equal(before, after) {
		return errors.New("the edit changes an ID, key or token of a secrets bundle, which would cut a cluster off from its machines or backups; " +
			"undo it, and use 'ichor secrets rotate' to replace a CA")
	}
	return nil
}

// checkNotBrokenBundle refuses a cluster's bundle that does not load, because no edit could be compared with it.
func (f *File) checkNotBrokenBundle() error {
	if f.fleet == nil || !f.fleet.isBundle() {
		return nil
	}
	if _, err := talos.LoadBundle(f.Plain); err != nil {
		return failure.Refuse(fmt.Errorf("%s: %w", f.name, err), "restore it from Git history")
	}
	return nil
}

// checkSyntax requires a text to keep its format. It covers the files that no cluster uses yet.
func checkSyntax(old, text []byte) error {
	if isMapping(old) {
		if _, err := yamllimit.Parse(text); err != nil { // The parser's error may quote the text.
			return errors.New("the text is not valid YAML")
		}
		return nil
	}
	if hasCertificate(old) && !hasCertificate(text) {
		return errors.New("the text contains no PEM certificate")
	}
	return nil
}

func isMapping(text []byte) bool {
	documents, err := yamllimit.Parse(text)
	return err == nil && len(documents) > 0 && len(documents[0].Content) > 0 && documents[0].Content[0].Kind == yaml.MappingNode
}

func hasCertificate(text []byte) bool { return x509.NewCertPool().AppendCertsFromPEM(text) }
