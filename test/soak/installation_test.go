package soak

import (
	"cmp"
	"maps"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/schema/schematic"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/model"
)

const (
	nocloudInstaller = "factory.talos.dev/nocloud-installer/" + schema.EmptySchematic
	ownCmdline       = "machine: {install: {grubUseUKICmdline: false}}"
)

// onNoCloud boots every machine from the nocloud disk image.
func onNoCloud(s *scenario) {
	s.cluster.runOn("nocloud")
	for _, m := range s.cluster.c.Machines {
		m.Preinstalled = true
	}
}

func cloudOf(m *model.Machine) string { return cmp.Or(m.Cloud, "metal") }

// setInstall adds a field to spec.install, and allows a change unless that is empty.
func (s *scenario) setInstall(field, allowed string) {
	const file = "clusters/prod/cluster.yaml"
	delete(s.fleet.bad, file)
	text := strings.Replace(s.fleet.files()[file], "install: {", "install: {"+field+", ", 1)
	if allowed != "" {
		text = strings.Replace(text, "{name: prod}", "{name: prod, annotations: {ichor.maesh.dev/allow-change: "+allowed+"}}", 1)
	}
	s.fleet.bad[file] = text
}

// setSchematic declares a schematic in Git and at the factory, and returns its ID.
func (s *scenario) setSchematic(contents model.Schematic) string {
	text := "customization: {extraKernelArgs: [" + strings.Join(contents.KernelArgs, ", ") + "]}\n"
	if contents.Overlay != "" {
		text += "overlay: {image: siderolabs/sbc-raspberrypi, name: " + contents.Overlay + "}\n"
	}
	id, err := schematic.ID([]byte(text))
	require.NoError(s.t, err)
	s.locked(func() {
		all := map[string]model.Schematic{id: contents}
		maps.Copy(all, s.cluster.c.Schematics)
		s.cluster.c.Schematics = all
	})
	s.fleet.bad["clusters/prod/schematic.yaml"] = text
	s.setInstall("schematic: {file: schematic.yaml}", "")
	return id
}

// bootedWith starts every machine from a disk image of the schematic.
func bootedWith(contents model.Schematic) func(*scenario) {
	return func(s *scenario) {
		id := s.setSchematic(contents)
		for _, m := range s.cluster.c.Machines {
			m.Preinstalled = true
			m.Schematic = id
			m.KernelArgs = strings.Join(contents.KernelArgs, " ")
		}
	}
}

func withOwnCmdline(s *scenario) { s.fleet.bad["clusters/prod/all.yaml"] = ownCmdline }

// requireInstallHeld checks that the commit fails before any drain, and returns the message.
func (s *scenario) requireInstallHeld(reason string) string {
	s.t.Helper()
	message := s.requireVerdict(clusterstate.ResultFailure, reason)
	require.Empty(s.t, s.journal("cordon", "install", "legacy-upgrade", "reboot"))
	return message
}

func TestInstallation_UpgradeKeepsThePlatform(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		require.Equal(t, "Healthy InstallerMismatch", s.problems(), "the status warns before an upgrade is due")
		s.bump("v1.13.7", "v1.36.2")
		message := s.requireInstallHeld("WouldChangePlatform")

		s.setInstall("image: "+regexp.MustCompile(`spec.install.image to (\S+)`).FindStringSubmatch(message)[1], "")
		s.push("the printed remedy")
		s.requireSuccess()
		require.Equal(t, "v1.13.7 v1.13.7", s.each(talosOf))
		require.Equal(t, "nocloud nocloud", s.each(cloudOf))
		require.Equal(t, "Healthy", s.problems())
	}, onNoCloud, unreported)
}

func TestInstallation_FirstInstallKeepsThePlatform(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.awaitStatus("cp-1", "^WouldChangePlatform: .* to "+nocloudInstaller)
		s.setInstall("image: "+nocloudInstaller, "")
		s.push("the printed remedy")
		s.requireSuccess()
	}, unreported, func(s *scenario) {
		s.unready = true
		s.cluster.runOn("nocloud")
	})
}

func TestInstallation_GRUBKeepsThePlatformUntilItsConfigChanges(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.bump("v1.13.7", "v1.36.2")
		s.requireSuccess()

		clear(s.fleet.bad)
		s.bump("v1.13.8", "v1.36.2")
		s.requireVerdict(clusterstate.ResultFailure, "WouldChangePlatform")
		require.Equal(t, "v1.13.7", s.each(talosOf))
	}, onNoCloud, withOwnCmdline, unreported)
}

func TestInstallation_CustomImageChangesOnePlatform(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.locked(func() { s.cluster.c.cloud = "" })
		s.setInstall("image: registry.example.com/own", "")
		s.push("a custom image")
		require.Contains(t, s.requireVerdict(clusterstate.ResultFailure, "UpgradeStopped"), "cp-1 came back on the platform metal instead of nocloud")
		s.restartAgent()
		s.sleep(20 * time.Minute)
		require.Equal(t, "metal nocloud nocloud", s.each(cloudOf))

		s.setInstall("image: "+nocloudInstaller, "")
		s.push("the way back")
		s.awaitReady()
		require.Contains(t, s.conditions(), "the platform changes from metal to nocloud")
		s.awaitOperation(s.typed("ichor node upgrade cp-1"), clusterstate.OperationCompleted)
		s.awaitUpgraded()
		require.Equal(t, "nocloud nocloud nocloud", s.each(cloudOf))
		require.Empty(t, s.conditions())
	}, onNoCloud, unreported)
}

func TestInstallation_NewHostnameReachesOneMachine(t *testing.T) {
	t.Parallel()
	hostnameOf := func(m *model.Machine) string { return m.Hostname }
	play(t, 1, 2, func(s *scenario) {
		s.bump("v1.13.7", "v1.36.2")
		require.Contains(t, s.requireVerdict(clusterstate.ResultFailure, "UpgradeStopped"), "hostname talos-w-1 instead of w-1")
		s.sleep(20 * time.Minute)
		require.Equal(t, "cp-1 talos-w-1 w-2", s.each(hostnameOf))

		s.commit("") // Every machine has a spec.hostname again.
		s.awaitUpgraded()
		require.Equal(t, "cp-1 w-1 w-2", s.each(hostnameOf))
	}, unreported, renamedByUpgrades)
}

// renamedByUpgrades gives the workers another automatic hostname with v1.13.7 and v1.13.8.
func renamedByUpgrades(s *scenario) {
	for _, name := range s.workerNames() {
		file := "clusters/prod/machines/" + name + ".yaml"
		s.fleet.bad[file] = strings.Replace(s.fleet.files()[file], "  hostname: "+name+"\n", "", 1)
		m := s.machine(name)
		m.AutoHostname = func() string {
			if m.Version == "v1.13.7" || m.Version == "v1.13.8" {
				return "talos-" + name
			}
			return name
		}
	}
}

func TestInstallation_NextBumpRenamesNoOtherMachine(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.bump("v1.13.7", "v1.36.2")
		s.requireVerdict(clusterstate.ResultFailure, "UpgradeStopped")
		s.bump("v1.13.8", "v1.36.2")
		s.sleep(45 * time.Minute)
		require.NotContains(t, s.each(func(m *model.Machine) string { return m.Hostname }), "talos-w-2")
	}, unreported, renamedByUpgrades)
}

func TestInstallation_OriginalHostnameIsNoDeviation(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.bump("v1.13.7", "v1.36.2")
		s.requireVerdict(clusterstate.ResultFailure, "UpgradeStopped")
		s.bump("v1.13.9", "v1.36.2") // This image restores the name.
		s.requireSuccess()
	}, unreported, renamedByUpgrades)
}

func TestInstallation_KeepsTheOverlay(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.setSchematic(model.Schematic{KernelArgs: []string{"quiet"}})
		s.push("a schematic without the overlay")
		require.Contains(t, s.requireInstallHeld("WouldLoseOverlay"), "rpi_generic, which its new schematic lacks")

		id := s.setSchematic(model.Schematic{Overlay: "rpi_generic", KernelArgs: []string{"quiet"}})
		s.push("the overlay")
		s.requireSuccess()
		require.Equal(t, id, s.each(func(m *model.Machine) string { return m.Schematic }))
	}, bootedWith(model.Schematic{Overlay: "rpi_generic"}), unreported)
}

func kernelArgsOf(m *model.Machine) string { return m.KernelArgs }

func TestInstallation_InstallerSeesItsOptions(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.setSchematic(model.Schematic{KernelArgs: []string{"iommu=pt", "quiet"}})
		s.push("another argument")
		require.Contains(t, s.requireInstallHeld("WouldLoseKernelArguments"), "(iommu)")

		s.fleet.bad["clusters/prod/all.yaml"] = "machine: {install: {grubUseUKICmdline: true}}"
		s.push("the printed remedy")
		s.requireSuccess()
		require.Equal(t, "iommu=pt quiet iommu=pt quiet", s.each(kernelArgsOf))
		require.Empty(t, s.conditions())
	}, bootedWith(model.Schematic{KernelArgs: []string{"iommu=pt"}}), withOwnCmdline, unreported)
}

func TestInstallation_ReportsWhatHasNoEffect(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.setSchematic(model.Schematic{KernelArgs: []string{"quiet"}})
		s.push("an argument")
		s.awaitUpgraded()
		require.Contains(t, s.conditions(), "NotInEffect: the schematic's kernel arguments have no effect")

		delete(s.fleet.bad, "clusters/prod/all.yaml")
		s.push("the image's command line")
		s.awaitReady()
		require.Contains(t, s.conditions(), "UpgradePending: the kernel lacks arguments of its schematic")
		s.awaitOperation(s.typed("ichor node upgrade cp-1"), clusterstate.OperationCompleted)
		require.Equal(t, "quiet", s.each(kernelArgsOf))
		require.Empty(t, s.conditions())

		const file = "clusters/prod/cluster.yaml"
		s.fleet.bad[file] = strings.Replace(s.fleet.bad[file], "/dev/sda", "/dev/sdb", 1)
		s.push("another disk")
		s.awaitReady()
		require.Contains(t, s.conditions(), "OtherSystemDisk: Talos stays on /dev/sda")
	}, withOwnCmdline, unreported)
}

func TestInstallation_AnotherNameOfTheSystemDiskIsInEffect(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		const file = "clusters/prod/machines/cp-1.yaml"
		declared := s.fleet.files()[file]
		s.fleet.bad[file] = declared + "  install: {disk: /dev/sdb}\n"
		s.push("another disk")
		s.awaitReady()
		s.sleep(5 * time.Minute)
		require.Contains(t, s.conditions(), "--erase-system-disk")

		s.fleet.bad[file] = declared + "  install: {diskSelector: {size: '>= 10GB'}}\n"
		s.push("the system disk again")
		s.requireResult(clusterstate.ResultSuccess)
		require.Empty(t, s.conditions())
	}, unreported)
}

func TestInstallation_FirstInstallKeepsKernelArguments(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.sleep(15 * time.Minute)
		require.Equal(t, "ip=10.0.1.11", s.each(kernelArgsOf))
	}, bootedWith(model.Schematic{KernelArgs: []string{"ip=10.0.1.11"}}), withOwnCmdline, unreported, beforeReady,
		func(s *scenario) { s.machine("cp-1").Preinstalled = false })
}

func TestInstallation_SchematicByIDKeepsKernelArguments(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		id := s.setSchematic(model.Schematic{KernelArgs: []string{"ip=10.0.1.11", "quiet"}})
		delete(s.fleet.bad, "clusters/prod/schematic.yaml")
		s.setInstall("image: "+schema.FactoryInstaller+"/"+id, "")
		s.push("a schematic by its ID")
		s.requireInstallHeld("WouldLoseKernelArguments")
	}, bootedWith(model.Schematic{KernelArgs: []string{"ip=10.0.1.11"}}), withOwnCmdline, unreported)
}

func TestInstallation_ConsoleIsNotCarriedOver(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.cluster.versions = versions{"v1.13.7", "v1.36.2"}
		s.setInstall("schematic: {file: schematic.yaml}", "")
		s.push("an upgrade")
		s.requireInstallHeld("WouldLoseKernelArguments")
	}, bootedWith(model.Schematic{KernelArgs: []string{"console=ttyS1"}}), withOwnCmdline, unreported)
}

func TestInstallation_MismatchRemedyKeepsExtensions(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.locked(func() {
			s.machine("cp-1").Misread = func(o *talos.Observation) { // An image from the imager.
				o.Installation.Schematic = ""
				o.Installation.Extensions = "iscsi-tools"
			}
		})
		s.sleep(5 * time.Minute)
		require.NotContains(t, s.conditions(), "set spec.install.image to "+nocloudInstaller)
	}, onNoCloud, unreported)
}

func TestInstallation_MismatchRemedyNamesThePatch(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.setInstall("image: "+nocloudInstaller, "")
		s.push("the printed remedy")
		s.sleep(5 * time.Minute)
		require.Regexp(t, "InstallerMismatch: .*remove the installer from its patches", s.conditions())
	}, onNoCloud, unreported, func(s *scenario) {
		s.fleet.bad["clusters/prod/all.yaml"] = "machine: {install: {image: '" + schema.FactoryInstaller + "/" + schema.EmptySchematic + ":v1.13.6'}}"
	})
}

func TestInstallation_RevertAfterALostPlatform(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.locked(func() { s.cluster.c.cloud = "" })
		s.setInstall("image: registry.example.com/own", "")
		s.push("a custom image")
		s.requireVerdict(clusterstate.ResultFailure, "UpgradeStopped")

		s.setInstall("image: "+nocloudInstaller, "")
		s.push("the revert")
		s.sleep(15 * time.Minute)
		require.NotContains(t, s.conditions(), "set spec.install.image to "+schema.FactoryInstaller)
		s.awaitOperation(s.typed("ichor node upgrade cp-1 --allow-downgrade"), clusterstate.OperationCompleted)
		require.Equal(t, "nocloud nocloud", s.each(cloudOf))
	}, onNoCloud, unreported, func(s *scenario) { s.setInstall("image: "+nocloudInstaller, "") })
}

func TestInstallation_AnnotationChangesThePlatform(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.setInstall("image: "+nocloudInstaller, "platform")
		s.push("another platform")
		s.awaitReady()
		s.awaitOperation(s.typed("ichor node upgrade cp-1"), clusterstate.OperationCompleted)
		require.Equal(t, "nocloud", s.each(cloudOf))
		require.Empty(t, s.conditions())
		require.Zero(t, s.state().Machines["cp-1"].BeforeUpgrade)
	}, unreported)
}
