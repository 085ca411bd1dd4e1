package userconfig

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"go.yaml.in/yaml/v4"
)

// TeamFile is the name of the file, at the root of a repository, that says where its shared state is.
const TeamFile = ".ichorteam"

// teamKeys are the same for everyone who works on a fleet. None of them names a key, a CA or a signer.
var teamKeys = []string{"state", "state-endpoint", "state-region", "state-addressing", "path", "via-state"}

// Team is what a repository suggests as its users' settings. Anyone who can push can change it, and
// the endpoint receives the user's credentials, so it is only ever shown for the user to save.
type Team struct {
	State string
	// Settings are the arguments of 'ichor config set', each in the form KEY=VALUE.
	Settings []string
}

// ReadTeam reads the [TeamFile] of a checkout. It returns nil if there is none.
func ReadTeam(checkout string) (*Team, error) {
	f := &File{Path: filepath.Join(checkout, TeamFile), skipsUnknown: true}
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
	team := &Team{State: f.Get("state")[0]}
	for _, key := range teamKeys {
		for _, value := range f.Get(key) {
			team.Settings = append(team.Settings, key+"="+value)
		}
	}
	return team, nil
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
	for _, key := range teamKeys {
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
