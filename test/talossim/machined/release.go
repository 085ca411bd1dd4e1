package machined

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"

	"ichor.maesh.dev/talos/machineconfig/talosrelease"
	"ichor.maesh.dev/test/talossim/world"
)

// Version is the default Talos version of a boot medium.
const Version = "v1.13.6"

// TalosVersion returns the version that this boot runs.
func (m *Machine) TalosVersion() string { return m.release.Version }

// System describes the image that this boot runs.
func (m *Machine) System() world.Image {
	image := m.release.Image
	image.Platform = m.platform()
	return image
}

func (m *Machine) atLeast(release string) bool {
	return talosrelease.AtLeast(m.release.Version, release)
}

func (m *Machine) enforcesSELinux() bool { return slices.Contains(m.release.KernelArgs, "enforcing=1") }

// legacyMaintenance reports whether the separate maintenance server of 1.11 and 1.12 answers.
func (m *Machine) legacyMaintenance() bool { return !m.atLeast("v1.13") && !m.conf.configured() }

func (m *Machine) publishRelease() {
	version := runtime.NewVersion()
	version.TypedSpec().Name, version.TypedSpec().Version = "Talos", m.release.Version
	m.put(version)
	if !m.cfg.Container {
		cmdline := runtime.NewKernelCmdline()
		cmdline.TypedSpec().Cmdline = strings.Join(append([]string{"talos.platform=" + m.platform()}, m.release.KernelArgs...), " ")
		m.put(cmdline)
	}
	// Talos identifies extensions by position, not by name.
	publish := func(position int, name, version, extra string) {
		extension := runtime.NewExtensionStatus(runtime.NamespaceName, strconv.Itoa(position))
		extension.TypedSpec().Metadata.Name, extension.TypedSpec().Metadata.Version = name, version
		extension.TypedSpec().Metadata.ExtraInfo = extra
		m.put(extension)
	}
	for n, name := range m.release.Extensions {
		publish(n, name, m.release.Version, "")
	}
	if m.release.Schematic != "" {
		publish(len(m.release.Extensions), "schematic", m.release.Schematic, m.release.SchematicText)
	}
}

// parseConfig loads a config as this release would.
func (m *Machine) parseConfig(data []byte) (config.Provider, error) {
	p, err := configloader.NewFromBytes(data)
	if err != nil {
		return nil, err
	}
	return p, checkKinds(m.release.Version, p)
}

// checkKinds rejects the documents of later releases.
func checkKinds(version string, p config.Provider) error {
	for _, document := range p.Documents() {
		if !talosrelease.AtLeast(version, talosrelease.OfKind(document.Kind())) {
			return fmt.Errorf("%q %q: not registered", document.Kind(), document.APIVersion())
		}
	}
	return nil
}

// checkKubernetes rejects Kubernetes images that a Talos version does not support.
func (m *Machine) checkKubernetes(version string, p config.Provider) error {
	if p.Machine() == nil {
		return nil
	}
	images := []string{p.K8sKubeletConfig().Image()}
	if p.Machine().Type().IsControlPlane() {
		images = append(images, p.K8sAPIServerConfig().Image(), p.K8sControllerManagerConfig().Image(), p.K8sSchedulerConfig().Image())
	}
	for _, image := range images {
		if err := talosrelease.CheckKubernetes(version, m.image(image).Version); err != nil {
			return fmt.Errorf("image %s is not valid: %w", image, err)
		}
	}
	return nil
}
