package userconfig

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/schema/teamfile"
)

// Team is what a repository suggests as its users' settings. Anyone who can push can change it, and
// the endpoint receives the user's credentials, so it is only ever shown for the user to save.
type Team struct {
	State string
	// Settings are the arguments of 'ichor config set', each in the form KEY=VALUE. There are none if
	// a value is invalid, because the others alone could select another server.
	Settings []string
	// Warnings name the keys that are ignored and the values that are invalid, with their positions.
	Warnings []string
}

// ReadTeam reads the [TeamFile] of a checkout. It returns nil if there is none.
func ReadTeam(checkout string) (*Team, error) {
	f := &File{Path: filepath.Join(checkout, teamfile.Name), skipsUnknown: true}
	info, err := os.Lstat(f.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", f.Path)
	}
	data, err := readLimited(f.Path)
	if err != nil {
		return nil, err
	}
	if err := f.parse(data); err != nil {
		return nil, err
	}
	if !f.hasBucket() {
		return nil, fmt.Errorf("%s must have a line of the form state: s3://BUCKET/PREFIX", f.Path)
	}
	return f.team(), nil
}

func (f *File) team() *Team {
	team := &Team{State: f.Get("state")[0]}
	valid := true
	for pair := range slices.Chunk(f.root().Content, 2) {
		key := pair[0]
		if !slices.Contains(teamfile.Keys, key.Value) {
			team.Warnings = append(team.Warnings, fmt.Sprintf("%s:%d: ignoring the key %.60q; this file can set %s",
				f.Path, key.Line, key.Value, plural.Join(teamfile.Keys, "and")))
		} else if err := f.Check(key.Value); err != nil {
			team.Warnings = append(team.Warnings, err.Error())
			valid = false
		}
	}
	if !valid {
		return team
	}
	for _, key := range teamfile.Keys {
		for _, value := range f.Get(key) {
			team.Settings = append(team.Settings, key+"="+value)
		}
	}
	return team
}

// MarshalTeam returns the [TeamFile] for these settings, or nil if their state cannot be shared.
func (f *File) MarshalTeam() ([]byte, error) {
	if !f.hasBucket() {
		return nil, nil
	}
	team := &File{}
	if err := team.parse(nil); err != nil {
		return nil, err
	}
	team.document.HeadComment = "Where this fleet's state is. Ichor shows these settings to a new user, who checks and saves them."
	for _, key := range teamfile.Keys {
		if err := team.Set(key, f.Get(key)...); err != nil {
			return nil, err
		}
	}
	return yaml.Marshal(&team.document)
}

func (f *File) hasBucket() bool {
	state := f.Get("state")
	return len(state) > 0 && strings.HasPrefix(state[0], "s3://")
}
