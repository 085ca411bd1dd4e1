package fleetdiff

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/internal/text/plural"
)

// recipientList is how a recipients.txt differs between the revisions.
type recipientList struct {
	// object is the first document with a file that the list applies to.
	object Object
	// names has the list's path in each revision.
	names          [2]string
	recipients     []sealed.Recipient
	added, removed []string
	// needsRekey is set if a file is not yet encrypted for these recipients.
	needsRekey bool
}

// compareRecipients compares who can decrypt a file in each revision. It needs no identity.
func (c *comparison) compareRecipients(object Object, was, is file) {
	list := c.compareList(object, was.name, is.name)
	if bytes.Equal(was.data, is.data) {
		list.needsRekey = true
		return
	}
	had, errBefore := sealed.CountRecipients(was.data)
	header, errAfter := sealed.ReadHeader(is.data)
	if errAfter != nil || !header.Matches(list.recipients) {
		list.needsRekey = true
	}
	unlisted := header.Recipients - had - len(list.added)
	if errBefore == nil && errAfter == nil && unlisted > 0 {
		c.warn(object, fmt.Sprintf("%s can be decrypted by %s that this change does not add to recipients.txt",
			is.name, plural.Count(unlisted, "new recipient")))
	}
}

// compareList compares the recipients.txt that applies to an encrypted file in each revision. It adds
// the edits of each list once.
func (c *comparison) compareList(object Object, wasFile, isFile string) *recipientList {
	wasList, wasText, _ := sealed.NearestRecipients(c.base.Tree, wasFile) // The list is optional.
	isList, isText, _ := sealed.NearestRecipients(c.proposed.Tree, isFile)
	names := [2]string{wasList, isList}
	if n := slices.IndexFunc(c.lists, func(l *recipientList) bool { return l.names == names }); n >= 0 {
		return c.lists[n]
	}
	list := &recipientList{object: object, names: names}
	c.lists = append(c.lists, list)
	if bytes.Equal(wasText, isText) {
		return list
	}
	name := cmp.Or(isList, wasList)
	add := func(action Action, text string) {
		c.Edits = append(c.Edits, Edit{Object: object, Field: name, Action: action, Text: name + text})
	}
	before, errBefore := sealed.ParseRecipients(wasList, wasText)
	after, errAfter := sealed.ParseRecipients(isList, isText)
	if errBefore != nil || errAfter != nil {
		action := actionOf(wasList != "", isList != "")
		add(action, phrases[action])
		return list
	}
	list.recipients = after
	list.added, list.removed = keysOnlyIn(after, before), keysOnlyIn(before, after)
	for _, key := range list.added {
		add(Added, ": adds "+key)
	}
	for _, key := range list.removed {
		add(Removed, ": removes "+key)
	}
	return list
}

// warnings says what follows from the list's changes. Call it after all files are compared.
func (l *recipientList) warnings() []string {
	when := ""
	if l.needsRekey {
		when = " once 'ichor secrets rekey' has run"
	}
	var w warnings
	w.when(len(l.added) > 0, "%s can decrypt the secrets%s", plural.Count(len(l.added), "new recipient"), when)
	w.when(len(l.removed) > 0, "%s can no longer decrypt the secrets%s, but can still decrypt their versions in Git's history",
		plural.Count(len(l.removed), "recipient"), when)
	return w
}

func keysOnlyIn(recipients, others []sealed.Recipient) []string {
	return xslices.Without(xslices.Map(recipients, sealed.Recipient.Key), xslices.Map(others, sealed.Recipient.Key))
}
