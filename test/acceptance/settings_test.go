package acceptance

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"golang.org/x/mod/semver"

	"ichor.maesh.dev/test/support/fleettest"
)

// settings are the variables of `make test-talos`; see docs/dev/acceptance.md.
type settings struct {
	program, nodes, steps string
	controlPlaneCount     int
	disk, volumeDisk      string
	initFlags, patch      string
	contract              string
	vip, vipLink          string
	cni, approver         addon
	// talosUpgrade and kubernetesUpgrade are the versions that the upgrade steps go to.
	talosUpgrade, kubernetesUpgrade string
	scale                           float64
	wait                            time.Duration
}

// The cluster starts one patch release behind. The simulator's real API server is v1.36.3.
const (
	firstTalos, firstKubernetes = "v1.14.0", "v1.36.2"
	simulatedKubernetes         = "v1.36.3"
	simulatedWorkers            = 3
	simulatedVIP                = "127.0.122.10"
)

// approverAccount lets the real controller manager create the pod of the stand-in approver.
const approverAccount = "apiVersion: v1\nkind: ServiceAccount\nmetadata: {name: approver, namespace: kube-system}\n---\n"

func bindSettings(flags *flag.FlagSet) *settings {
	s := &settings{cni: addon{name: "CNI"}, approver: addon{name: "APPROVER"}}
	flags.StringVar(&s.program, "ichor", "", "path of the ichor binary; the acceptance run is skipped without it")
	flags.StringVar(&s.nodes, "nodes", "", "addresses of the control planes and then the workers (default: simulated machines)")
	flags.StringVar(&s.steps, "steps", "", "steps to run between bring-up and wipe (default: all that the machines allow)")
	flags.IntVar(&s.controlPlaneCount, "control-planes", 3, "number of control planes, 1 or 3")
	flags.StringVar(&s.disk, "install-disk", "/dev/sda", "disk to wipe and install Talos on")
	flags.StringVar(&s.volumeDisk, "volume-disk", "", "second disk, for a user volume")
	flags.StringVar(&s.initFlags, "init-flags", "", "more flags for ichor init")
	flags.StringVar(&s.contract, "contract", "", "config contract to start at (default: that of the Talos version)")
	flags.StringVar(&s.patch, "patch", "", "file with a Talos patch for all machines")
	flags.StringVar(&s.vip, "vip", "", "virtual IP to use as the endpoint")
	flags.StringVar(&s.vipLink, "vip-link", "", "network interface of the virtual IP")
	flags.StringVar(&s.cni.file, "cni-manifest", "", "manifest of a CNI that replaces Flannel")
	flags.StringVar(&s.cni.command, "cni-command", "", "shell command that installs such a CNI")
	flags.StringVar(&s.approver.file, "approver-manifest", "", "manifest of an approver of kubelet serving certificates")
	flags.StringVar(&s.approver.command, "approver-command", "", "shell command that installs such an approver")
	flags.StringVar(&s.talosUpgrade, "talos-upgrade", fleettest.ReferenceTalos, "Talos version to upgrade to")
	flags.StringVar(&s.kubernetesUpgrade, "kubernetes-upgrade", simulatedKubernetes, "Kubernetes version to upgrade to")
	flags.Float64Var(&s.scale, "time-scale", 1, "how many times faster than Talos the simulated machines run")
	flags.DurationVar(&s.wait, "wait", 45*time.Minute, "limit of each command and each wait")
	return s
}

func (s *settings) simulated() bool { return len(words(s.nodes)) == 0 }

func words(list string) []string { return strings.Fields(strings.ReplaceAll(list, ",", " ")) }

// initFlag returns the value of a flag in INIT_FLAGS, or a default.
func (s *settings) initFlag(name, value string) string {
	args := strings.Fields(strings.ReplaceAll(s.initFlags, name+"=", name+" "))
	for n, arg := range args {
		if arg == name && n+1 < len(args) {
			value = args[n+1]
		}
	}
	return value
}

func (s *settings) talosVersion() string { return s.initFlag("--talos-version", firstTalos) }

func (s *settings) kubernetesVersion() string {
	return s.initFlag("--kubernetes-version", firstKubernetes)
}

// contractAtLeast compares the first config contract. By default, it is that of the Talos version.
func (s *settings) contractAtLeast(contract string) bool {
	return semver.Compare(cmp.Or(s.contract, semver.MajorMinor(s.talosVersion())), contract) >= 0
}

// resolve validates the settings and returns the machines. For the simulator, it fills in the
// reference cluster.
func (s *settings) resolve() ([]*machine, error) {
	switch {
	case !(s.scale >= 1):
		return nil, errors.New("TIME_SCALE must be 1 or more")
	case s.controlPlaneCount != 1 && s.controlPlaneCount != 3:
		return nil, fmt.Errorf("CONTROL_PLANES must be 1 or 3, not %d", s.controlPlaneCount)
	case !semver.IsValid(s.talosVersion()) || !semver.IsValid(s.kubernetesVersion()):
		return nil, errors.New("INIT_FLAGS: a version must look like v1.14.0")
	case s.contract != semver.MajorMinor(s.contract):
		return nil, errors.New("CONTRACT must look like v1.13")
	case !s.simulated() && s.scale != 1:
		return nil, errors.New("TIME_SCALE is for the simulator and cannot be combined with NODES")
	case s.simulated() && s.vip+s.vipLink+s.volumeDisk+s.cni.file+s.cni.command+s.approver.file+s.approver.command != "":
		return nil, errors.New("VIP, VIP_LINK, VOLUME_DISK, CNI_* and APPROVER_* need NODES; the simulator has its own")
	}
	addresses := words(s.nodes)
	if s.simulated() {
		s.vip, s.vipLink, s.volumeDisk = simulatedVIP, "eth0", "/dev/sdz"
		s.cni.manifest, s.approver.manifest = standInCilium(fleettest.CNIManifest), approverAccount+fleettest.Approver
		for n := range s.controlPlaneCount + simulatedWorkers {
			addresses = append(addresses, fmt.Sprint("127.0.122.", n+1))
		}
	}
	machines, err := nameMachines(addresses, s.controlPlaneCount)
	if err != nil {
		return nil, err
	}
	vip, err := netip.ParseAddr(s.vip)
	switch {
	case (s.vip == "") != (s.vipLink == ""):
		return nil, errors.New("VIP and VIP_LINK must be set together")
	case s.vip != "" && (err != nil || slices.ContainsFunc(machines, func(m *machine) bool { return m.address == vip })):
		return nil, fmt.Errorf("VIP: %q is not an IP address that no machine has", s.vip)
	case s.vip != "" && s.initFlag("--endpoint", "") != "":
		return nil, errors.New("INIT_FLAGS cannot set --endpoint, because the VIP is the endpoint")
	case s.volumeDisk == s.disk:
		return nil, errors.New("VOLUME_DISK must differ from INSTALL_DISK, which Talos fills")
	}
	return machines, errors.Join(s.cni.load(), s.approver.load())
}

func nameMachines(addresses []string, controlPlanes int) (machines []*machine, _ error) {
	if len(addresses) < controlPlanes {
		return nil, fmt.Errorf("NODES needs %d control planes; for a smaller cluster, set CONTROL_PLANES=1", controlPlanes)
	}
	for n, text := range addresses {
		address, err := netip.ParseAddr(text)
		if err != nil {
			return nil, fmt.Errorf("NODES: %q is not an IP address", text)
		}
		if slices.ContainsFunc(machines, func(m *machine) bool { return m.address == address }) {
			return nil, fmt.Errorf("NODES lists %s twice", address)
		}
		name := fmt.Sprintf("cp-%d", n+1)
		if n >= controlPlanes {
			name = fmt.Sprintf("w-%d", n+1-controlPlanes)
		}
		machines = append(machines, &machine{name: name, address: address})
	}
	return machines, nil
}
