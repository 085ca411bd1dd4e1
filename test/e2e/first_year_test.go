package e2e

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/talossim"
)

var allPlatforms = flag.Bool("all-platforms", false, "run every variant of TestLong_FirstYear")

// firstYear is a site, and the upgrades that it gets.
type firstYear struct {
	name       string
	start      siteSpec
	talos      [2]string
	kubernetes string
	agent      bool
}

// firstYears starts with the variant that always runs. Each keeps the contract of its first Talos version.
var firstYears = []firstYear{
	{
		name:  "nocloud",
		start: siteSpec{network: "127.0.153", platform: talossim.NoCloud, talos: "v1.12.11", kubernetes: "v1.35.2"},
		talos: [2]string{"v1.13.6", "v1.14.1"}, kubernetes: "v1.36.2", agent: true,
	},
	{
		name:  "hcloud-grub",
		start: siteSpec{network: "127.0.154", platform: "hcloud", grub: true, talos: "v1.11.6", kubernetes: "v1.34.3"},
		talos: [2]string{"v1.12.11", "v1.13.6"}, kubernetes: "v1.35.2",
	},
	{
		name:  "board",
		start: siteSpec{network: "127.0.155", platform: talossim.Metal, grub: true, overlay: "rpi_generic", talos: "v1.13.6", kubernetes: "v1.35.2"},
		talos: [2]string{"v1.13.7", "v1.14.1"}, kubernetes: "v1.36.2",
	},
}

// TestLong_FirstYear uses only the manual's commands and printed remedies. Three machines are the
// fewest of which one can rejoin etcd.
func TestLong_FirstYear(t *testing.T) {
	t.Parallel()
	years := firstYears[:1]
	if *allPlatforms {
		years = firstYears
	}
	for _, year := range years {
		t.Run(year.name, year.run)
	}
}

func (y firstYear) run(t *testing.T) {
	t.Parallel()
	s := newSite(t, y.start, "cp-1", "cp-2", "cp-3")
	stage := func(name string, do func()) {
		started := time.Now()
		do()
		s.verify()
		t.Logf("stage %q took %s", name, time.Since(started).Round(time.Second))
	}
	stage("import", s.importCluster)
	stage("take control", s.takeControl)
	if y.agent {
		s.runAgent()
	}
	stage("add an extension", s.addExtension)
	for _, version := range y.talos {
		s.want.talos = version
		stage("upgrade Talos", func() { s.upgrade("talosVersion", version) })
	}
	s.want.kubernetes = y.kubernetes
	stage("upgrade Kubernetes", func() { s.upgrade("kubernetesVersion", y.kubernetes) })
	stage("repair a member", func() { s.repairMember("cp-2") })
	stage("replace a machine", func() { s.replaceMachine("cp-3") })
	stage("recover from total loss", func() {
		s.loseAllMachines()
		// As the guide says, a call that an agent has just started delays the recovery by ten minutes.
		if y.agent {
			s.agent.stop(syscall.SIGTERM)
		}
		s.recoverOnNewMachines()
		if y.agent {
			s.runAgent()
		}
		s.converge()
		s.removeLostMachines()
	})
}

// addExtension declares a schematic file in place of the ID that the import wrote.
func (s *site) addExtension() {
	s.edit(clusterFile, "/"+s.want.schematicID(s.t)+"$", "\n    schematic: {file: schematic.yaml}")
	s.want.extensions = []string{"iscsi-tools"}
	s.writeFile("fleet/"+clusterDir+"/schematic.yaml", s.want.schematic())
	// This stands for 'ichor schematic push', because the simulator serves no factory.
	_, err := s.farm.World().Registry.AddSchematic(s.want.schematic())
	require.NoError(s.t, err)
	s.commit("Add an extension")
	s.converge()
}

func (s *site) upgrade(field, version string) {
	s.edit(clusterFile, field+`: \S+`, field+": "+version)
	s.commit("Upgrade to " + version)
	s.converge()
}

func (s *site) repairMember(name string) {
	m := s.farm.Node(name)
	declared := s.declared(name).Metadata.Name
	require.NoError(s.t, errors.Join(m.PowerOff(), m.DamageEtcdData()))
	m.PowerOn()
	s.awaitPrinted("ichor node logs "+declared+" etcd", "crc mismatch")
	remedy := s.awaitPrinted("ichor status", `(?m)^ +(ichor etcd rejoin .+)`)[1]
	s.inFleet(0, remedy+" --follow --confirm "+declared)
	s.converge()
	require.Equal(s.t, map[string]int{name: 1}, s.accepted("Reset"))
}

// replaceMachine follows the manual for a dead control plane.
func (s *site) replaceMachine(name string) {
	old := s.declared(name)
	hostname := s.nodeNames[old.Spec.Endpoint]
	require.NoError(s.t, s.farm.Node(name).PowerOff())
	await(s.t, "the end of the heartbeats", func(context.Context) error {
		nodes, err := s.nodes()
		for _, node := range nodes {
			if node.Name == hostname && nodeReady(node) {
				return errors.New("the Node is Ready")
			}
		}
		return err
	})
	s.awaitPrinted("ichor status", "Unreachable")
	s.inFleet(0, fmt.Sprintf("ichor node remove %s --gone --follow --confirm %[1]s; git rm -q %s", old.Metadata.Name, old.Source.File))

	s.recreate(name)
	file := machineFile("spare")
	s.inFleet(0, "ichor discover spare="+old.Spec.Endpoint+" --cluster prod --role controlplane > "+file+"; cat "+file)
	s.edit(file, "hostname: spare", "hostname: "+hostname)
	s.inFleet(0, "ichor approve spare --yes")
	s.commit("Replace a control plane")
	s.converge()
}
