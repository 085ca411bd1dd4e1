package machined

import (
	"fmt"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/common"

	"ichor.maesh.dev/test/talossim/world"
)

const imagesFile = "images.json"

// imageKey names an image in one containerd and namespace.
type imageKey struct {
	driver    common.ContainerDriver
	namespace common.ContainerdNamespace
	name      string
}

func keyOf(instance *common.ContainerdInstance, name string) imageKey {
	return imageKey{instance.GetDriver(), instance.GetNamespace(), name}
}

func (k imageKey) String() string { return fmt.Sprint(k.driver, " ", k.namespace, " ", k.storedName()) }

var tagBesideDigest = regexp.MustCompile(`:[^:/@]+@`)

// storedName drops the tag of a name that has a digest, as Talos does before a pull.
func (k imageKey) storedName() string { return tagBesideDigest.ReplaceAllString(k.name, "@") }

// pulledImage is the content that a name had when it was pulled.
type pulledImage struct {
	world.Image
	// Expires is when garbage collection deletes it, if it is unused.
	Expires time.Time `json:"expires"`
}

// imageStore holds the pulled images by name and by digest. Those of the CRI's containerd are on
// EPHEMERAL, and the others last for one boot.
type imageStore struct {
	disk *Store

	mu     sync.Mutex
	pulled map[common.ContainerDriver]map[string]pulledImage
	// collected is set once the fault world.Expired has struck.
	collected bool
}

// of returns the images of the key's containerd. The caller holds the lock.
func (s *imageStore) of(key imageKey) map[string]pulledImage {
	if s.pulled == nil {
		onDisk := map[string]pulledImage{}
		_ = s.disk.readJSON(s.disk.Path(ephemeralLabel, imagesFile), &onDisk) // No file is an empty store.
		s.pulled = map[common.ContainerDriver]map[string]pulledImage{common.ContainerDriver_CRI: onDisk}
	}
	if s.pulled[key.driver] == nil {
		s.pulled[key.driver] = map[string]pulledImage{}
	}
	return s.pulled[key.driver]
}

func (s *imageStore) change(key imageKey, edit func(map[string]pulledImage)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	edit(s.of(key))
	_ = s.disk.writeJSON(s.disk.Path(ephemeralLabel, imagesFile), s.pulled[common.ContainerDriver_CRI]) // EPHEMERAL may be gone.
}

// find returns an image that has not expired. Pass the zero time for one that is in use.
func (s *imageStore) find(key imageKey, now time.Time) (world.Image, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	image := s.of(key)[key.String()]
	return image.Image, now.Before(image.Expires)
}

func (s *imageStore) add(key imageKey, image world.Image, expires time.Time) {
	s.change(key, func(images map[string]pulledImage) {
		images[key.String()] = pulledImage{image, expires}
		images[imageKey{key.driver, key.namespace, image.ByDigest}.String()] = pulledImage{image, expires}
	})
}

// list returns the images of a containerd and namespace, by name. key has no name.
func (s *imageStore) list(key imageKey) map[string]pulledImage {
	s.mu.Lock()
	defer s.mu.Unlock()
	found := map[string]pulledImage{}
	for stored, image := range s.of(key) {
		if name, matches := strings.CutPrefix(stored, key.String()); matches {
			found[name] = image
		}
	}
	return found
}

// remove deletes one name. The image stays under its digest.
func (s *imageStore) remove(key imageKey) (found bool) {
	s.change(key, func(images map[string]pulledImage) {
		_, found = images[key.String()]
		delete(images, key.String())
	})
	return found
}

// collectOnce removes all images of the key's containerd and returns true, on its first call only.
func (s *imageStore) collectOnce(key imageKey) (first bool) {
	s.change(key, func(images map[string]pulledImage) {
		if first = !s.collected; first {
			s.collected = true
			clear(images)
		}
	})
	return first
}
