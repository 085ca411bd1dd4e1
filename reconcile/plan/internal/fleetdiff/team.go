package fleetdiff

import (
	"bytes"
	"reflect"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/fleet/teamfile"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/schema"
)

// teamObject stands for the team file, which is no document.
var teamObject = Object{Kind: "file", Name: teamfile.Name}

// compareTeam names the changed keys of the team file. No machine depends on that file, but it tells
// new users where to send their S3 credentials.
func (c *comparison) compareTeam() {
	was, is := readTeam(c.base), readTeam(c.proposed)
	if bytes.Equal(was.data, is.data) {
		return
	}
	var before, after map[string]any
	if yaml.Unmarshal(was.data, &before) != nil || yaml.Unmarshal(is.data, &after) != nil {
		action := actionOf(was.exists, is.exists)
		c.Edits = append(c.Edits, Edit{Object: teamObject, Action: action, Text: teamfile.Name + phrases[action]})
		return
	}
	for _, edit := range compareFields(reflect.ValueOf(before), reflect.ValueOf(after)) {
		edit.Object = teamObject
		edit.Text = printable.Text(edit.Text)
		c.Edits = append(c.Edits, edit)
	}
}

func readTeam(fleet *schema.Fleet) file {
	return read(fleet, document{file: teamfile.Name}, reference{file: teamfile.Name})
}
