package secretedit

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/cmd/ichor/internal/author/rekey"
	"ichor.maesh.dev/internal/file/userfile"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/internal/yaml/yamllimit"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/talos/secretbundle"
)

// Verdict is the result of checking a new text. No error quotes a secret.
type Verdict struct {
	// Problems are what is wrong with the text.
	Problems []error
	// Broken are the errors of other files that prevent a full validation.
	Broken []error
	// Repairs is set if the file's old text kept a config from rendering.
	Repairs bool
}

// refuse returns an empty verdict for nil.
func refuse(err error) Verdict {
	if err == nil {
		return Verdict{}
	}
	return Verdict{Problems: []error{err}}
}

// Check judges a new text for the file.
func (f *File) Check(text []byte) Verdict {
	switch {
	case len(bytes.TrimSpace(text)) == 0:
		return refuse(errors.New("the text is empty"))
	case len(text) > rekey.MaxFileSize:
		return refuse(fmt.Errorf("the text is larger than %d MiB", rekey.MaxFileSize>>20))
	case sealed.IsSealed(text):
		return refuse(errors.New("the text is already encrypted"))
	}
	if err := f.checkResolved(text); err != nil {
		return refuse(err)
	}
	if bundle, err := secretbundle.Load(f.Plain); err == nil {
		return refuse(checkBundle(bundle, text))
	}
	if isCredentials(f.Plain) || isCredentials(text) && !f.isPatch() {
		return refuse(checkCredentials(f.Plain, text))
	}
	if err := f.checkAlone(text); err != nil {
		return refuse(fmt.Errorf("%s: %w", f.name, err))
	}
	if f.fleet == nil {
		return Verdict{}
	}
	encrypted, err := sealed.Seal(f.Recipients, text)
	if err != nil {
		return refuse(err)
	}
	return f.fleet.check(encrypted, f.identities)
}

func isCredentials(text []byte) bool {
	_, err := objectstore.ParseS3Credentials(text)
	return err == nil
}

// checkCredentials also refuses what the agent ignores: all that follows the first document.
func checkCredentials(old, text []byte) error {
	documents, err := parseYAML(text)
	if err != nil {
		return err
	}
	for n, document := range documents {
		if n > 0 && len(document.Content) > 0 && document.Content[0].ShortTag() != "!!null" {
			return fmt.Errorf("line %d: a second YAML document would be ignored; put all keys in the first", document.Content[0].Line)
		}
	}
	edited, err := objectstore.ParseS3Credentials(text)
	if err != nil {
		return err
	}
	var oldCA []byte
	if stored, err := objectstore.ParseS3Credentials(old); err == nil {
		oldCA = stored.CA
	}
	if len(edited.CA) == 0 || bytes.Equal(edited.CA, oldCA) {
		return nil
	}
	if err := checkCertificates(oldCA, edited.CA); err != nil {
		return fmt.Errorf("ca.crt: %w", err)
	}
	return nil
}

// checkBundle lets no value of a bundle change. Machines, backups and the state depend on each of them.
func checkBundle(old *secretbundle.Bundle, text []byte) error {
	edited, err := secretbundle.Load(text)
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
	if _, err := secretbundle.Load(f.Plain); err != nil {
		return failure.Refuse(fmt.Errorf("%s: %w", f.name, err), "restore it from Git history")
	}
	return nil
}

// isPatch reports whether the file is a patch that Talos reads as it is written. If no document is
// known to use the file, its old text decides.
func (f *File) isPatch() bool {
	if f.fleet != nil {
		if use := f.fleet.patchUse(); len(use.clusters) > 0 {
			return !use.expanded
		}
	}
	return isMapping(f.Plain) && render.CheckPatch(f.Plain) == nil
}

// checkAlone requires a text to keep its format. It does not depend on any other file.
func (f *File) checkAlone(text []byte) error {
	switch {
	case f.isPatch():
		return render.CheckPatch(text)
	case isMapping(f.Plain):
		_, err := parseYAML(text)
		return err
	case hasCertificate(f.Plain):
		return checkCertificates(f.Plain, text)
	}
	return nil
}

func parseYAML(text []byte) ([]*yaml.Node, error) {
	var documents []*yaml.Node
	mistake, failed := userfile.Read(text, &yamllimit.Usage{}, func(document *yaml.Node) { documents = append(documents, document) })
	if failed != nil {
		return nil, failed
	}
	if mistake != nil { // Its message may quote the text.
		return nil, fmt.Errorf("line %d has a repeated key, a YAML tag or an invisible character", mistake.Line)
	}
	return documents, nil
}

var pemBlock = regexp.MustCompile(`(?ms)^-----BEGIN .*?^-----END [^\n]*?-----`)

// checkCertificates refuses the new text that a PEM reader would skip, apart from comments.
func checkCertificates(old, text []byte) error {
	if !hasCertificate(text) {
		return errors.New("the text contains no PEM certificate")
	}
	rest := pemBlock.ReplaceAllFunc(text, func(block []byte) []byte {
		if !isValidBlock(block) {
			return block
		}
		return bytes.Repeat([]byte("\n"), bytes.Count(block, []byte("\n")))
	})
	oldRest := pemBlock.ReplaceAll(old, nil)
	for n, line := range bytes.Split(rest, []byte("\n")) {
		line = bytes.TrimSpace(line)
		if !bytes.HasPrefix(line, []byte("#")) && !bytes.Contains(oldRest, line) {
			return fmt.Errorf("line %d would be ignored, because it is not part of a valid PEM certificate", n+1)
		}
	}
	return nil
}

// isValidBlock reports whether a PEM reader would use all of a block.
func isValidBlock(block []byte) bool {
	decoded, _ := pem.Decode(block)
	lacksItsEnd := bytes.Count(block, []byte("-----BEGIN ")) > 1
	if decoded == nil || lacksItsEnd {
		return false
	}
	return decoded.Type != "CERTIFICATE" || hasCertificate(block)
}

func isMapping(text []byte) bool {
	documents, err := yamllimit.Parse(text)
	if err != nil || len(documents) == 0 {
		return false
	}
	roots := documents[0].Content
	return len(roots) > 0 && roots[0].Kind == yaml.MappingNode
}

func hasCertificate(text []byte) bool { return x509.NewCertPool().AppendCertsFromPEM(text) }
