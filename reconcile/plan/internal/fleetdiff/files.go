package fleetdiff

import (
	"bytes"
	"fmt"
	"path"
	"reflect"
	"slices"

	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/schema"
)

// reference is a file that a document uses, relative to the document.
type reference struct {
	file         string
	configSource bool
}

// references returns the files that a document names, and those that Ichor looks for beside them.
func (d document) references() []reference {
	found := referencesIn(d.value, false)
	switch object := d.value.Addr().Interface().(type) {
	case *schema.TalosCluster:
		found = append(found, reference{file: object.Spec.NextSecrets().File})
	case *schema.TalosOperation:
		found = append(found, reference{file: path.Base(d.file) + ".sig"})
	}
	return found
}

func referencesIn(v reflect.Value, configSource bool) (found []reference) {
	switch v = indirect(v); v.Kind() {
	case reflect.Slice:
		for _, element := range items(v) {
			found = append(found, referencesIn(element, configSource)...)
		}
	case reflect.Struct:
		for _, field := range writtenFields(v.Type()) {
			inSource := configSource || field.configSource
			if value := v.Field(field.index); !field.isPath {
				found = append(found, referencesIn(value, inSource)...)
			} else if !value.IsZero() {
				found = append(found, reference{value.String(), inSource})
			}
		}
	default:
	}
	return found
}

// file is a file in one revision.
type file struct {
	name   string
	data   []byte
	exists bool
}

// compareFiles compares the files that both versions of a document use. Any other is a changed field.
func (c *comparison) compareFiles(was, is document) {
	before := was.references()
	for _, ref := range is.references() {
		pair := [2]string{path.Join(path.Dir(was.file), ref.file), path.Join(path.Dir(is.file), ref.file)}
		if !slices.Contains(before, ref) || c.compared[pair] {
			continue
		}
		c.compared[pair] = true
		old, current := read(c.base, was, ref), read(c.proposed, is, ref)
		if text := c.describeContent(old, current); text != "" {
			c.Edits = append(c.Edits, Edit{Object: is.Object, Field: current.name, Action: actionOf(old.exists, current.exists),
				Text: current.name + text, ConfigSource: ref.configSource, SameContent: text == encryptedAgain})
		}
		if sealed.IsSealed(old.data) && sealed.IsSealed(current.data) {
			c.compareRecipients(is.Object, old, current)
		}
	}
}

// read takes an unreadable file for a missing one. Validation reports why.
func read(fleet *schema.Fleet, d document, ref reference) file {
	name, data, err := fleet.ReadRef(d.file, schema.FileRef{File: ref.file})
	return file{name, data, err == nil}
}

const encryptedAgain = " is encrypted again, with the same content"

// describeContent returns "" if nothing differs. It never shows the content.
func (c *comparison) describeContent(was, is file) string {
	switch {
	case was.exists != is.exists:
		return phrases[actionOf(was.exists, is.exists)]
	case bytes.Equal(was.data, is.data):
		return ""
	case !sealed.IsSealed(was.data) || !sealed.IsSealed(is.data):
		return phrases[Changed]
	}
	before, errBefore := c.identities.Decrypt(was.name, was.data)
	after, errAfter := c.identities.Decrypt(is.name, is.data)
	if errBefore != nil || errAfter != nil {
		return " changes, or is encrypted again"
	}
	if !bytes.Equal(before, after) {
		return phrases[Changed]
	}
	had, _ := sealed.CountRecipients(was.data) // Both files have been decrypted.
	has, _ := sealed.CountRecipients(is.data)
	if had != has {
		return fmt.Sprintf(" is encrypted for %s (was %d)", plural.Count(has, "recipient"), had)
	}
	return encryptedAgain
}
