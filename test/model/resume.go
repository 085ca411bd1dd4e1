package model

import "time"

// These methods recreate work that a machine had in progress when a fixture was recorded.

// ResumeTry runs a config in try mode until the given time.
func (m *Machine) ResumeTry(c *Config, ends time.Time) {
	m.BeforeTry, m.Active, m.tryEnds = m.Active, c, ends
}

// ResumePull adds an image to the machine's store.
func (m *Machine) ResumePull(image string) { m.store(storedImage{name: image}) }

// ResumeInstall continues an install that started in this boot.
func (m *Machine) ResumeInstall(image string, started time.Time) {
	m.installEnds = started.Add(m.startInstaller(storedImage{name: image}, nil))
}
