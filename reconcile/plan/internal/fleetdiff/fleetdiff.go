// Package fleetdiff compares the documents of two revisions of a fleet, and the files that they use.
//
// It finds kinds, fields and file references by reflection, so it needs no change for a new one.
// Only the warnings in safeguards.go name single fields.
package fleetdiff

import (
	"reflect"
	"slices"

	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/schema"
)

// Action is what happens to a document, field or file.
type Action string

// The actions.
const (
	Added   Action = "added"
	Changed Action = "changed"
	Removed Action = "removed"
)

// Object identifies a document. Cluster is empty for one that belongs to no cluster.
type Object struct{ Cluster, Kind, Name string }

// Edit is one difference.
type Edit struct {
	Object
	// Field is a field's path, or a file's. It is empty if the whole document is added or removed.
	Field  string
	Action Action
	// Text describes the difference, with the values that are safe to show.
	Text string
	// ConfigSource is set for a patch or schematic, which has no effect beyond the machine configs.
	ConfigSource bool
	// SameContent is set for a file that is only encrypted again, for as many recipients.
	SameContent bool
}

// Warning says what follows from lifting a safeguard.
type Warning struct {
	Object
	Text string
}

// Result has the differences in the order of the documents.
type Result struct {
	Edits    []Edit
	Warnings []Warning
}

// Compare compares the documents of the clusters that include selects. Identities may be nil; they
// only tell a file that was encrypted again from one with other content.
func Compare(base, proposed *schema.Fleet, identities *sealed.Identities, include func(cluster string) bool) Result {
	c := &comparison{base: base, proposed: proposed, identities: identities, compared: map[[2]string]bool{}}
	before, after := documents(base, include), documents(proposed, include)
	unmatched := map[Object]document{}
	for _, was := range before {
		unmatched[was.Object] = was
	}
	for _, is := range after {
		was, existed := unmatched[is.Object]
		delete(unmatched, is.Object)
		if existed {
			c.changed(was, is)
		} else {
			c.added(is)
		}
	}
	for _, was := range before {
		if _, gone := unmatched[was.Object]; gone && !mayBeUnreadable(proposed, was) {
			c.removed(was)
		}
	}
	for _, list := range c.lists {
		c.warn(list.object, list.warnings()...)
	}
	if include("") {
		c.compareTeam()
	}
	return c.Result
}

type comparison struct {
	Result
	base, proposed *schema.Fleet
	identities     *sealed.Identities
	// compared has the pairs of files that are done, because many documents can share one.
	compared map[[2]string]bool
	// lists has the recipients of the encrypted files that are done.
	lists []*recipientList
}

func (c *comparison) changed(was, is document) {
	for _, edit := range compareFields(was.value, is.value) {
		edit.Object = is.Object
		c.Edits = append(c.Edits, edit)
	}
	c.compareFiles(was, is)
	c.warn(is.Object, lifted(was.value.Addr().Interface(), is.value.Addr().Interface())...)
}

func (c *comparison) added(is document) {
	c.Edits = append(c.Edits, Edit{Object: is.Object, Action: Added, Text: "is added"})
	defaults := reflect.New(is.value.Type()).Interface()
	if is.Kind != schema.KindBackup { // Even a backup that keeps little is more than none.
		c.warn(is.Object, lifted(defaults, is.value.Addr().Interface())...)
	}
}

func (c *comparison) removed(was document) {
	c.Edits = append(c.Edits, Edit{Object: was.Object, Action: Removed, Text: "is removed"})
	if text := removalWarnings[was.Kind]; text != "" {
		c.warn(was.Object, text)
	}
}

func (c *comparison) warn(object Object, texts ...string) {
	for _, text := range texts {
		c.Warnings = append(c.Warnings, Warning{object, text})
	}
}

// document is an object of any kind.
type document struct {
	Object
	file string
	// value is the kind's struct.
	value reflect.Value
}

// documents returns the elements of every list of a fleet that holds a kind.
func documents(fleet *schema.Fleet, include func(cluster string) bool) (found []document) {
	lists := reflect.ValueOf(fleet).Elem()
	for n := range lists.NumField() {
		list := lists.Field(n)
		if !list.CanInterface() || list.Kind() != reflect.Slice || list.Type().Elem().Kind() != reflect.Pointer {
			continue
		}
		for _, item := range list.Seq2() {
			if d := documentOf(item.Elem()); include(d.Cluster) {
				found = append(found, d)
			}
		}
	}
	return found
}

func documentOf(value reflect.Value) document {
	d := document{value: value, file: value.FieldByName("Source").FieldByName("File").String()}
	d.Kind = value.Type().Name()
	d.Name = value.FieldByName("Metadata").FieldByName("Name").String()
	if ref := value.FieldByName("Spec").FieldByName("ClusterRef"); ref.IsValid() {
		d.Cluster = ref.FieldByName("Name").String()
	} else if d.Kind == schema.KindCluster {
		d.Cluster = d.Name
	}
	return d
}

// mayBeUnreadable reports whether a document that a fleet lacks may only have failed to decode.
func mayBeUnreadable(fleet *schema.Fleet, d document) bool {
	return fleet.Incomplete || slices.ContainsFunc(fleet.Broken, func(b schema.Broken) bool {
		return b.File == d.file || b.Kind == d.Kind && b.Name == d.Name
	})
}
