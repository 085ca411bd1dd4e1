package fleetdiff

import (
	"bytes"
	"errors"
	"io"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/schema/teamfile"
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
	before, validBefore := teamSettings(was.data)
	after, validAfter := teamSettings(is.data)
	if !validBefore || !validAfter {
		action := actionOf(was.exists, is.exists)
		c.Edits = append(c.Edits, Edit{Object: teamObject, Action: action, Text: teamfile.Name + phrases[action]})
		return
	}
	for _, edit := range compareFields(reflect.ValueOf(before), reflect.ValueOf(after)) {
		edit.Object = teamObject
		// Plans are posted, and a URL's user or a key from a personal config file may be a credential.
		if !slices.Contains(teamfile.Keys, edit.Field) || strings.Contains(edit.Text, "@") {
			edit.Text = edit.Field + phrases[edit.Action]
		}
		edit.Text = printable.Text(edit.Text)
		c.Edits = append(c.Edits, edit)
	}
}

func readTeam(fleet *schema.Fleet) file {
	return read(fleet, document{file: teamfile.Name}, reference{file: teamfile.Name})
}

// teamSettings merges all documents of a team file, as the commands that read it do.
func teamSettings(data []byte) (settings map[string]any, valid bool) {
	settings = map[string]any{}
	decoder := yaml.NewDecoder(bytes.NewReader(data))
	for {
		var document map[string]any
		err := decoder.Decode(&document)
		if err != nil {
			return settings, errors.Is(err, io.EOF)
		}
		for key, value := range document {
			if _, repeated := settings[key]; repeated {
				return nil, false
			}
			settings[key] = value
		}
	}
}
