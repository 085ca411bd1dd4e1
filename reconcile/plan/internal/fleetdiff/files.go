package fleetdiff

import (
	"bytes"
	"cmp"
	"fmt"
	"path"
	"reflect"
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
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
	found := referencesIn(d.value, place{})
	switch object := d.value.Addr().Interface().(type) {
	case *schema.TalosCluster:
		found = append(found, reference{file: object.Spec.NextSecrets().File})
	case *schema.TalosOperation:
		found = append(found, reference{file: path.Base(d.file) + ".sig"})
	}
	return found
}

func referencesIn(v reflect.Value, at place) (found []reference) {
	switch v = indirect(v); v.Kind() {
	case reflect.Slice:
		for _, element := range items(v) {
			found = append(found, referencesIn(element, at)...)
		}
	case reflect.Struct:
		for n, inner := range fieldsOf(v.Type(), at) {
			if field := v.Field(n); v.Type().Field(n).Tag.Get("is") != "path" {
				found = append(found, referencesIn(field, inner)...)
			} else if !field.IsZero() {
				found = append(found, reference{field.String(), inner.configSource})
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
			c.compareRecipients(is.Object, old.name, current.name)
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

// compareRecipients compares the recipients.txt that applies to an encrypted file in each revision.
func (c *comparison) compareRecipients(object Object, wasFile, isFile string) {
	wasList, wasText, _ := sealed.NearestRecipients(c.base.Tree, wasFile) // The list is optional.
	isList, isText, _ := sealed.NearestRecipients(c.proposed.Tree, isFile)
	pair := [2]string{wasList, isList}
	if bytes.Equal(wasText, isText) || c.compared[pair] {
		return
	}
	c.compared[pair] = true
	list := cmp.Or(isList, wasList)
	add := func(action Action, text string) {
		c.Edits = append(c.Edits, Edit{Object: object, Field: list, Action: action, Text: list + text})
	}
	before, errBefore := sealed.ParseRecipients(wasList, wasText)
	after, errAfter := sealed.ParseRecipients(isList, isText)
	if errBefore != nil || errAfter != nil {
		action := actionOf(wasList != "", isList != "")
		add(action, phrases[action])
		return
	}
	added, removed := keysOnlyIn(after, before), keysOnlyIn(before, after)
	for _, key := range added {
		add(Added, ": adds "+key)
	}
	for _, key := range removed {
		add(Removed, ": removes "+key)
	}
	if len(added) > 0 {
		c.warn(object, fmt.Sprintf("%s can decrypt the secrets once 'ichor secrets rekey' has run", plural.Count(len(added), "new recipient")))
	}
	if len(removed) > 0 {
		c.warn(object, fmt.Sprintf("%s can no longer decrypt the secrets once 'ichor secrets rekey' has run, but can still decrypt their versions in Git's history",
			plural.Count(len(removed), "recipient")))
	}
}

func keysOnlyIn(recipients, others []sealed.Recipient) []string {
	otherKeys := xslices.Map(others, sealed.Recipient.Key)
	return slices.DeleteFunc(xslices.Map(recipients, sealed.Recipient.Key), func(key string) bool { return slices.Contains(otherKeys, key) })
}
