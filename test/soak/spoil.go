package soak

import (
	"bytes"
	"slices"
	"time"

	"ichor.maesh.dev/test/model"
)

// driftOf is a config as somebody changed it by hand; nil where it can't be changed that way.
func driftOf(c *model.Config) *model.Config {
	changed := bytes.Replace(c.Bytes, []byte("kernel.panic: \"10\""), []byte("kernel.panic: \"11\""), 1)
	if bytes.Equal(changed, c.Bytes) {
		return nil
	}
	parsed, err := model.ParseConfig(changed)
	if err != nil {
		return nil
	}
	return parsed
}

// putRight takes out of a machine's config what keeps everybody from reaching it, as somebody does who is let in by another way; false where
// that isn't the matter, or where a try ends by itself.
func putRight(m *model.Machine, now time.Time) bool {
	if !m.LockedOut() || m.BeforeTry != nil || !m.Up() {
		return false
	}
	lines := slices.DeleteFunc(bytes.SplitAfter(m.Active.Bytes, []byte("\n")), func(line []byte) bool { return bytes.Contains(line, []byte(model.SettingLocksOut+":")) })
	parsed, err := model.ParseConfig(bytes.Join(lines, nil))
	if err != nil {
		return false
	}
	m.Active, m.Persistent, m.PersistentShown, m.TouchedAt = parsed, parsed, true, now
	return true
}
