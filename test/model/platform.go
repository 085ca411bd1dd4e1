package model

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/schema/schematic"
	"ichor.maesh.dev/talos/render"
)

// Schematic is what the factory builds into the images with one ID.
type Schematic struct {
	Overlay    string
	KernelArgs []string
}

var cloudInstaller = regexp.MustCompile(`/(nocloud|hcloud)-installer`)

// ownCmdline reports whether an installer that reads the config leaves the command line to GRUB.
func (m *Machine) ownCmdline(c *Config) bool {
	if m.SDBoot || c == nil || c.Provider == nil {
		return false
	}
	return c.Provider.UnattendedInstallConfig() == nil && !c.Provider.Machine().Install().GrubUseUKICmdline()
}

// cloudAfter returns what Cloud would be after an install with the image and config.
func (m *Machine) cloudAfter(image string, c *Config) string {
	if m.ownCmdline(c) {
		return m.Cloud
	}
	if match := cloudInstaller.FindStringSubmatch(image); match != nil {
		return match[1]
	}
	return ""
}

// takeHostname gives a machine with an AutoHostname its name for this boot. Each name has its own Node.
func (m *Machine) takeHostname() {
	if m.AutoHostname == nil || m.Active == nil {
		return
	}
	name := cmp.Or(render.NodeName(m.Active.Provider), m.AutoHostname())
	if name == m.Hostname {
		return
	}
	m.Hostname = name
	if m.Node != nil {
		m.Node.Ready = fact.Unknown
		m.Cluster.OtherNodes = append(m.Cluster.OtherNodes, m.Node.Node)
		m.Node = nil
	}
	others := m.Cluster.OtherNodes
	if n := slices.IndexFunc(others, func(node kube.Node) bool { return node.Name == name }); n >= 0 {
		m.Node = &Node{Node: others[n]}
		m.Cluster.OtherNodes = slices.Delete(others, n, n+1)
	}
}

// bootImage is the part of the installation that maintenance mode shows too.
func (m *Machine) bootImage() render.Installation {
	contents, known := m.Cluster.Schematics[m.Schematic]
	return render.Installation{
		Known: true, Schematic: m.Schematic, SecureBoot: factOf(m.SecureBoot), SDBoot: factOf(m.SDBoot && !m.flagMissing), Platform: cmp.Or(m.Cloud, "metal"),
		Boot: schematic.Boot{Known: known, Overlay: contents.Overlay, KernelArgs: strings.Join(contents.KernelArgs, "\n")},
	}
}

func (m *Machine) installation() render.Installation {
	on := m.bootImage()
	on.SDBoot = m.observeEntries().SystemdBoot(on.SDBoot)
	on.Cmdline = "talos.platform=" + on.Platform + " " + m.KernelArgs
	if m.EtcdPartition {
		on.Dedicated = "ETCD"
	}
	return on
}
