package machined

// bootEntries are the two systems on a disk, named by their installer images. An empty name is the
// system of a disk image.
type bootEntries struct {
	// Image is the default entry.
	Image    string  `json:"image,omitempty"`
	Previous *string `json:"previous,omitempty"`
	// Fallback is set from an upgrade until the machine is first running and ready.
	Fallback bool `json:"fallback,omitempty"`
}

func (e *bootEntries) swap() {
	if e.Previous != nil {
		*e = bootEntries{Image: *e.Previous, Previous: new(e.Image)}
	}
}

// SetImage records the installer image of the system on the disk. The next boot runs it.
func (s *Store) SetImage(image string) error {
	return s.changeDisks(func(d *diskState) { d.bootEntries = bootEntries{Image: image} })
}

// image returns the installer image of the system on the disk, or "" if there is none.
func (s *Store) image() string {
	if !s.Installed() {
		return ""
	}
	return s.disks().Image
}

// upgrade overwrites the entry that is not the default, and makes it the default. A second call on
// one boot therefore overwrites the system that is running.
func (s *Store) upgrade(image string) error {
	return s.changeDisks(func(d *diskState) { d.bootEntries = bootEntries{Image: image, Previous: new(d.Image), Fallback: true} })
}

func (s *Store) rollBack() error { return s.changeDisks((*diskState).swap) }

func (s *Store) fallBack() error {
	if !s.disks().Fallback {
		return nil
	}
	return s.rollBack()
}

func (s *Store) dropFallback() error {
	return s.changeDisks(func(d *diskState) { d.Fallback = false })
}
