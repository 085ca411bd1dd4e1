package machined

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/siderolabs/talos/pkg/machinery/resources/block"
)

// volumes are the machine's partitions as its operating system sees them, and the file system that they make up.
type volumes struct {
	m *Machine

	mu      sync.Mutex
	mounted map[string]bool
	// discovering keeps an older view of the disks from replacing a newer one.
	discovering sync.Mutex
	// provisioning keeps a boot and a config change from creating one user volume twice.
	provisioning sync.Mutex
	// opened holds an openedVolume by label.
	opened sync.Map
}

type systemPartition struct {
	label string
	index int
	size  uint64
	// target is the mount point.
	target string
}

// systemPartitions are Talos's partitions in the order of the table. Those after EPHEMERAL are
// directories unless the config dedicates a partition to them.
func systemPartitions() []systemPartition {
	return []systemPartition{
		{metaLabel, 4, 1 << 20, ""}, {stateLabel, 5, 100 << 20, "/system/state"}, {ephemeralLabel, 6, 10 << 30, "/var"},
		{"ETCD", 7, 1 << 30, etcdDataPath}, {"CRI", 8, 1 << 30, "/var/lib/containerd"},
		{"KUBELET", 9, 1 << 30, "/var/lib/kubelet"}, {"LOG", 10, 1 << 30, "/var/log"},
	}
}

// locate publishes what is on the system disk, and makes STATE where it is due: with a config at hand and Talos installed.
func (v *volumes) locate() {
	m := v.m
	if m.conf.configured() && (m.cfg.Store.Installed() || m.cfg.Container) && !m.cfg.Store.Has(stateLabel) {
		if err := v.provision(stateLabel); err != nil {
			m.log.Error("making STATE", "err", err)
		}
		v.mountState()
		m.conf.flush()
	}
	v.publish()
}

func (v *volumes) publish() {
	m := v.m
	disk := m.cfg.Store.systemDisk()
	if disk != "" && !m.cfg.Container {
		sd := block.NewSystemDisk(block.NamespaceName, block.SystemDiskID)
		sd.TypedSpec().DevPath, sd.TypedSpec().DiskID = disk, path.Base(disk)
		m.put(sd)
	}
	v.mu.Lock()
	mounted := maps.Clone(v.mounted)
	v.mu.Unlock()
	for _, p := range systemPartitions() {
		if m.cfg.Container && p.label == metaLabel || p.optional() && !v.dedicated(p.label) {
			continue
		}
		r := block.NewVolumeStatus(block.NamespaceName, p.label)
		spec := r.TypedSpec()
		spec.Type, spec.Phase = block.VolumeTypePartition, block.VolumePhaseMissing
		switch {
		case m.cfg.Container:
			spec.Type, spec.Phase = block.VolumeTypeDirectory, block.VolumePhaseReady
		case !m.conf.configured() && p.label != metaLabel && p.label != stateLabel:
			// Without a config, Talos looks only for META and STATE.
		case m.cfg.Store.Has(p.label):
			spec.Phase, spec.Location, spec.ParentLocation = block.VolumePhaseLocated, partitionPath(disk, p.index), disk
			spec.MountLocation, spec.PartitionIndex = spec.Location, p.index
			spec.Filesystem = block.FilesystemTypeXFS
			if p.label == metaLabel {
				spec.Filesystem = block.FilesystemTypeNone
			}
			if v.encrypted(p.label) {
				v.describeKeys(p.label, spec)
			}
			spec.SetSize(m.sizeOf(p))
			if mounted[p.label] || p.label == metaLabel {
				spec.Phase = block.VolumePhaseReady
			}
		}
		m.put(r)
		v.publishMount(p.label, p.target, spec, mounted[p.label])
	}
	v.publishDirectories(mounted[ephemeralLabel])
	m.publishDiscovered()
}

func partitionPath(disk string, index int) string {
	if disk == "" {
		return ""
	}
	if last := disk[len(disk)-1]; last >= '0' && last <= '9' {
		return fmt.Sprintf("%sp%d", disk, index)
	}
	return fmt.Sprintf("%s%d", disk, index)
}

func (v *volumes) publishMount(label, target string, spec *block.VolumeStatusSpec, mounted bool) {
	r := block.NewMountStatus(block.NamespaceName, label)
	if !mounted {
		v.m.drop(r)
		return
	}
	ms := r.TypedSpec()
	ms.Spec.VolumeID, ms.Spec.Requesters = label, []string{"sequencer"}
	ms.Source, ms.Target, ms.Filesystem = spec.Location, target, spec.Filesystem
	v.m.put(r)
}

// publishDirectories shows the volumes that are directories under EPHEMERAL: they have no location of their own.
func (v *volumes) publishDirectories(mounted bool) {
	ids := []string{"/var/lib", "/var/log", "/var/lib/kubelet", "ETCD"}
	if v.m.atLeast("v1.14") {
		ids = []string{"/var/lib", "ETCD", "CRI", "KUBELET", "LOG"}
	}
	for _, id := range slices.DeleteFunc(ids, v.dedicated) {
		r := block.NewVolumeStatus(block.NamespaceName, id)
		r.TypedSpec().Type, r.TypedSpec().Phase = block.VolumeTypeDirectory, block.VolumePhaseWaiting
		if mounted {
			r.TypedSpec().Phase = block.VolumePhaseReady
		}
		v.m.put(r)
	}
}

func (v *volumes) mountState() {
	v.mu.Lock()
	v.mounted[stateLabel] = true
	v.mu.Unlock()
	v.m.establishIdentity()
}

func (v *volumes) mountEphemeral() error {
	if err := v.provision(ephemeralLabel); err != nil {
		return err
	}
	if err := os.MkdirAll(v.m.cfg.Store.Path(ephemeralLabel, "lib", "etcd"), 0o700); err != nil {
		return fmt.Errorf("mounting EPHEMERAL: %w", err)
	}
	v.mu.Lock()
	v.mounted[ephemeralLabel] = true
	v.mu.Unlock()
	v.locate()
	v.m.publishUserVolumes(v.m.conf.current())
	return nil
}

func (v *volumes) unmountEphemeral() {
	v.mu.Lock()
	v.mounted = map[string]bool{stateLabel: v.mounted[stateLabel]}
	v.mu.Unlock()
	v.publish()
}

func (v *volumes) ephemeralMounted() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.mounted[ephemeralLabel]
}

// path is where a path of the machine lies; "" where nothing is mounted that could hold it.
func (v *volumes) path(p string) string {
	v.mu.Lock()
	defer v.mu.Unlock()
	p = path.Clean("/" + p)
	for _, mount := range slices.Backward(systemPartitions()) {
		if v.mounted[mount.label] && (p == mount.target || strings.HasPrefix(p, mount.target+"/")) {
			return v.m.cfg.Store.Path(mount.label, strings.TrimPrefix(p, mount.target))
		}
	}
	return ""
}

// stat looks at a path of the machine, with the errors that the machine would give.
func (v *volumes) stat(op, p string) (string, fs.FileInfo, error) {
	real := v.path(p)
	if real == "" {
		return "", nil, &fs.PathError{Op: op, Path: p, Err: errNoEntry}
	}
	info, err := os.Lstat(real)
	if err != nil {
		var pe *fs.PathError
		if errors.As(err, &pe) {
			return "", nil, &fs.PathError{Op: op, Path: p, Err: pe.Err}
		}
		return "", nil, err
	}
	return real, info, nil
}

func (v *volumes) exists(p string) bool {
	_, _, err := v.stat("stat", p)
	return err == nil
}

// notEmpty says whether a directory of the machine has any entry.
func (v *volumes) notEmpty(p string) bool {
	real := v.path(p)
	if real == "" {
		return false
	}
	entries, _ := os.ReadDir(real) // what can't be read counts as empty, as Talos counts it
	return len(entries) > 0
}

func (v *volumes) mkdir(p string) error {
	real := v.path(p)
	if real == "" {
		return &fs.PathError{Op: "mkdir", Path: p, Err: errNoEntry}
	}
	return v.inside(os.MkdirAll(real, 0o700))
}

func (v *volumes) removeAll(p string) error {
	real := v.path(p)
	if real == "" {
		return nil
	}
	return os.RemoveAll(real)
}

// inside rewrites an error's paths to the machine's own, so that no path of the simulator's host is told.
func (v *volumes) inside(err error) error {
	if err == nil {
		return nil
	}
	text := err.Error()
	for _, p := range systemPartitions() {
		text = strings.ReplaceAll(text, v.m.cfg.Store.Path(p.label), p.target)
	}
	return errors.New(text)
}
