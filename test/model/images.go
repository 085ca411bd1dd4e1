package model

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc/codes"

	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
	"ichor.maesh.dev/test/support/uplink"
)

// ImageFault is what goes wrong with an image. The keys of [Cluster.Images] are image suffixes.
// Changing an image's fault moves its tag to another digest.
type ImageFault int

// The faults of images. A Kubernetes image can be missing or never ready.
const (
	ImageMissing ImageFault = iota + 1
	// ImageFailsInstall makes the installer fail before it writes anything.
	ImageFailsInstall
	// ImageFallsBack makes Talos revert the default boot entry.
	ImageFallsBack
	ImageNeverReady
	ImageLosesConfig
	// ImageUnbootable stays the default entry. GRUB's fallback starts the other, and systemd-boot needs the console.
	ImageUnbootable
	// ImageFailsLate makes an upgrade's installer fail after it has made an unbootable entry the default.
	ImageFailsLate
	// ImageOnlyKexec starts through kexec, and hangs when the firmware boots it.
	ImageOnlyKexec
	// ImageServiceWaits has an extension service that waits forever, so the machine stays in StageBooting.
	ImageServiceWaits
)

// Keys of [Machine.Delays].
const (
	// DelayPull is a pull through the API.
	DelayPull = "pull"
	// DelayServicePull is a pull by Talos or the kubelet. It is zero unless the cluster is slow.
	DelayServicePull = "service pull"
)

// DemandingSchematic returns the ID of the nth schematic whose machines have no network without
// [SettingFor], as if it replaced their network driver.
func DemandingSchematic(n int) string { return fmt.Sprintf("%s%056d", demanding, n) }

const demanding = "0000c0f1"

// SettingFor returns the key that a schematic, or an image of it, needs in the config, or "".
func SettingFor(image string) string {
	if _, n, found := strings.Cut(image, demanding); found {
		return "soak.for-image-" + strings.TrimLeft(n[:56], "0")
	}
	return ""
}

// imageLife is how long an unused installer survives garbage collection.
const imageLife = time.Hour

// storedImage is the content of an image at the time of its pull.
type storedImage struct {
	name  string
	fault ImageFault
	at    time.Time
}

func (i storedImage) digestName() string {
	return fmt.Sprintf("%s@sha256:%064x", strings.TrimSuffix(i.name, ":"+imagename.TagOf(i.name)), Draw(0, i.name, i.fault))
}

// imageStore is containerd's store on EPHEMERAL.
type imageStore struct {
	// stored has each image under its tag and under its digest.
	stored map[string]storedImage
	// pulling has the start of each pull by a service in this boot.
	pulling map[string]time.Time
}

func (c *Cluster) imageFault(image string) ImageFault {
	if c.RegistryDown {
		return ImageMissing
	}
	for suffix, fault := range c.Images {
		if strings.HasSuffix(image, suffix) {
			return fault
		}
	}
	return 0
}

// resolve returns the stored image of that name, or else the registry's.
func (m *Machine) resolve(name string) (image storedImage, stored bool) {
	if image, stored = m.stored[name]; stored && m.now().Sub(image.at) <= imageLife {
		return image, true
	}
	if strings.Contains(name, "@") && stored { // The registry still has the digest.
		return image, false
	}
	return storedImage{name: name, fault: m.Cluster.imageFault(name)}, false
}

func (m *Machine) store(image storedImage) {
	if m.stored == nil {
		m.stored = map[string]storedImage{}
	}
	image.at = m.now()
	m.stored[image.name], m.stored[image.digestName()] = image, image
}

// HasImage reports whether the machine has pulled an image.
func (m *Machine) HasImage(name string) bool {
	_, stored := m.stored[name]
	return stored
}

// HasBrokenImage reports whether the machine has pulled an image with a fault, which repairing the
// registry does not remove.
func (m *Machine) HasBrokenImage() bool {
	for _, image := range m.stored {
		if image.fault != 0 && m.now().Sub(image.at) <= imageLife {
			return true
		}
	}
	return false
}

// ForgetImages empties the store.
func (m *Machine) ForgetImages() { clear(m.stored) }

// pullLeft starts a service's pull unless the machine has the image, and returns the time left.
func (m *Machine) pullLeft(name string) time.Duration {
	if m.HasImage(name) {
		return 0
	}
	if m.pulling == nil {
		m.pulling = map[string]time.Time{}
	}
	if m.pulling[name].IsZero() {
		m.pulling[name] = m.now()
	}
	length := m.Delays[DelayServicePull]
	if m.Cluster.Slowdown > 1 {
		length = m.Delay(DelayServicePull, 10*time.Second, 30*time.Second)
	}
	left := max(0, length-m.now().Sub(m.pulling[name]))
	if image, _ := m.resolve(name); left == 0 && image.fault != ImageMissing {
		m.store(image)
	}
	return left
}

// etcdImage is the image of the etcd service.
func (m *Machine) etcdImage() string {
	return cmp.Or(m.Active.Images.Etcd, m.defaultEtcd().image)
}

// cannotPull reports whether the config leaves only DeadMirror for the images of a registry.
func (c *Config) cannotPull(registry string) bool {
	if c == nil || c.Provider == nil {
		return false
	}
	mirror := c.Provider.RegistryMirrorConfigs()[registry]
	if mirror == nil || !mirror.SkipFallback() {
		return false
	}
	endpoints := mirror.Endpoints()
	return len(endpoints) == 1 && endpoints[0].Endpoint() == DeadMirror
}

// PullImage does not ask the registry for a name that the machine has.
func (s *Session) PullImage(ctx context.Context, _ talos.ImageStore, name string) (pulled string, err error) {
	delay, err := read(ctx, s, "ImagePull "+name, func(m *Machine) time.Duration {
		if image, stored := m.resolve(name); stored || m.HasImage(image.digestName()) {
			return 0
		}
		return m.Delay(DelayPull, 5*time.Second, 20*time.Second)
	})
	if err != nil {
		return "", err
	}
	err = s.wait(ctx, "ImagePull "+name, delay, func(m *Machine) error {
		image, stored := m.resolve(name)
		if err := m.ReachRegistry(name); err != nil && !stored {
			return failure(codes.Unknown, uplink.PullUnreachable(name, err))
		}
		if image.fault == ImageMissing {
			return failure(codes.NotFound, uplink.PullNotFound(name))
		}
		m.store(image)
		if pulled = name; talosrelease.AtLeast(m.Version, "v1.13") {
			pulled = image.digestName()
		}
		return nil
	})
	return pulled, err
}

func (s *Session) RefreshImage(ctx context.Context, store talos.ImageStore, name string) (string, error) {
	err := s.call(ctx, "ImageRemove "+name, func(m *Machine) error {
		if talosrelease.AtLeast(m.Version, "v1.13") {
			delete(m.stored, name)
		}
		return nil
	})
	if err != nil {
		return "", err
	}
	return s.PullImage(ctx, store, name)
}
