package plaintext

import (
	"bytes"
	"fmt"
	"maps"
	"path"
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
)

// CheckRecipients warns of each recipients.txt that a referenced file is not encrypted for. It
// needs no identity. The base may be nil.
func CheckRecipients(base, fleet *schema.Fleet) []validate.Finding {
	causes := map[string][]string{}
	for _, name := range encryptedReferences(fleet) {
		file, ok := readEncrypted(fleet, name)
		if !ok {
			continue
		}
		if cause := file.mismatch(base); cause != "" {
			causes[file.list] = append(causes[file.list], cause)
		}
	}
	var findings []validate.Finding
	for _, list := range slices.Sorted(maps.Keys(causes)) {
		message := causes[list][0]
		if more := len(causes[list]) - 1; more > 0 {
			message += fmt.Sprintf(" (and %s)", plural.Count(more, "other file"))
		}
		findings = append(findings, validate.Finding{
			Rule: validate.RuleRecipients, Severity: validate.Warning, Cluster: fleet.ClusterFor(list, ""), Position: schema.Position{File: list},
			Message: fmt.Sprintf("%s; check the list, and run 'ichor secrets rekey %s'", message, printable.Text(path.Dir(list))),
		})
	}
	return findings
}

// encryptedReferences returns the sorted names of the referenced files that 'ichor secrets rekey' covers.
func encryptedReferences(fleet *schema.Fleet) []string {
	var names []string
	for document := range documentsOf(fleet) {
		names = append(names, xslices.Filter(fleet.References(document), func(name string) bool { return path.Ext(name) == ".age" })...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// encryptedFile is an encrypted file and its nearest recipients.txt.
type encryptedFile struct {
	name   string
	data   []byte
	header sealed.Header

	list       string
	recipients []sealed.Recipient
	listErr    error
}

// readEncrypted returns false for a file that has no recipients.txt, which is optional, or that
// cannot be read, which other rules report.
func readEncrypted(fleet *schema.Fleet, name string) (encryptedFile, bool) {
	_, data, err := fleet.ReadRef(name, schema.FileRef{File: path.Base(name)})
	if err != nil {
		return encryptedFile{}, false
	}
	header, err := sealed.ReadHeader(data)
	if err != nil {
		return encryptedFile{}, false
	}
	list, text, err := sealed.NearestRecipients(fleet.Tree, name)
	if err != nil {
		return encryptedFile{}, false
	}
	file := encryptedFile{name: name, data: data, header: header, list: list}
	file.recipients, file.listErr = sealed.ParseRecipients(printable.Text(list), text)
	return file, true
}

// mismatch returns what shows that the file is not encrypted for its list, or "".
func (f encryptedFile) mismatch(base *schema.Fleet) string {
	name := printable.Text(f.name)
	switch {
	case f.listErr != nil:
		return f.listErr.Error()
	case f.header.Recipients != len(f.recipients):
		return fmt.Sprintf("%s is encrypted for %s, but this list has %d", name, plural.Count(f.header.Recipients, "recipient"), len(f.recipients))
	case !f.header.Matches(f.recipients):
		return name + " is not encrypted for the same SSH keys"
	case f.outlivesRecipients(base):
		return "the recipients have changed, but " + name + " has not"
	}
	return ""
}

// outlivesRecipients reports whether the base has the same file for other recipients.
func (f encryptedFile) outlivesRecipients(base *schema.Fleet) bool {
	if base == nil {
		return false
	}
	old, ok := readEncrypted(base, f.name)
	if !ok || !bytes.Equal(old.data, f.data) {
		return false
	}
	// If the base's list was wrong, the change may be its correction.
	return old.header.Matches(old.recipients) && !slices.Equal(old.keys(), f.keys())
}

func (f encryptedFile) keys() []string {
	return slices.Sorted(slices.Values(xslices.Map(f.recipients, sealed.Recipient.Key)))
}
