package e2e

import (
	"context"
	"crypto/tls"
	"fmt"
	"os"
	"strings"
	"testing"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/generate"
	"github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes/scheme"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/schema/schematic"
	"ichor.maesh.dev/test/support/tier"
	"ichor.maesh.dev/test/talossim"
)

// siteSpec describes machines that boot a disk image, and the software on them.
type siteSpec struct {
	// network is the first three bytes of the addresses.
	network  string
	platform talossim.Platform
	grub     bool
	overlay  string

	talos, kubernetes string
	extensions        []string
}

func (s siteSpec) schematic() string {
	text := "customization: {}\n"
	if len(s.extensions) > 0 {
		text = "customization: {systemExtensions: {officialExtensions: [siderolabs/" + strings.Join(s.extensions, ", siderolabs/") + "]}}\n"
	}
	if s.overlay != "" {
		text += "overlay: {image: siderolabs/sbc-raspberrypi, name: " + s.overlay + "}\n"
	}
	return text
}

func (s siteSpec) schematicID(t *testing.T) string {
	id, err := schematic.ID([]byte(s.schematic()))
	require.NoError(t, err)
	return id
}

// site is a cluster that was created without Ichor, and its owner's laptop.
type site struct {
	laptop
	// want is what the machines must run now.
	want siteSpec
	// nodeNames are the original names of the Nodes, by address.
	nodeNames map[string]string
	// keys counts the keys that the test has written to etcd.
	keys int
	// agent is nil while the owner uses 'ichor apply'.
	agent *agent
}

// newSite creates a cluster of the named machines. Names that start with "w-" are workers.
func newSite(t *testing.T, spec siteSpec, names ...string) *site {
	tier.Program(t, "ssh-keygen")
	options := talossim.Options{First: spec.network + ".1", Platform: spec.platform, TalosVersion: spec.talos, Schematics: []string{spec.schematic()}}
	for _, name := range names {
		node := talossim.NodeSpec{Name: name, Installed: true, Schematic: spec.schematicID(t), GRUB: spec.grub, PlatformAddress: spec.platform != talossim.Metal}
		if strings.HasPrefix(name, "w-") {
			node.Role = talossim.Worker
		}
		options.Nodes = append(options.Nodes, node)
	}
	s := &site{laptop: newLaptop(newMachines(t, options)).brief(), want: spec, nodeNames: map[string]string{}}
	s.run(0, "mkdir ~/.ssh; ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519")
	s.createCluster()
	for address, node := range s.awaitNodes() {
		s.nodeNames[address] = node.Name
	}
	s.verify()
	return s
}

// createCluster does what the Terraform provider does. Its configs name the default installer and no hostname.
func (s *site) createCluster() {
	contract, err := config.ParseContractFromVersion(s.want.talos)
	require.NoError(s.t, err)
	input, err := generate.NewInput("prod", "https://"+s.first+":6443", strings.TrimPrefix(s.want.kubernetes, "v"),
		generate.WithVersionContract(contract), generate.WithEndpointList([]string{s.first}), generate.WithAllowSchedulingOnControlPlanes(true),
		generate.WithInstallDisk("/dev/sda"), generate.WithInstallImage(schema.LegacyInstaller+":"+s.want.talos))
	require.NoError(s.t, err)
	talosconfig, err := input.Talosconfig()
	require.NoError(s.t, err)
	require.NoError(s.t, talosconfig.Save(s.path("home", ".talos", "config")))

	maintenance := client.WithTLSConfig(&tls.Config{InsecureSkipVerify: true}) //nolint:gosec // Maintenance mode has no CA.
	for _, node := range s.farm.Nodes() {
		role, err := machine.ParseType(string(node.Role()))
		require.NoError(s.t, err)
		generated, err := input.Config(role)
		require.NoError(s.t, err)
		data, err := generated.Bytes()
		require.NoError(s.t, err)
		s.awaitCall("the first config", node.Address(), maintenance, func(ctx context.Context, c *client.Client) error {
			_, err := c.ApplyConfiguration(ctx, &machineapi.ApplyConfigurationRequest{Data: data, Mode: machineapi.ApplyConfigurationRequest_AUTO})
			return err
		})
	}
	s.awaitCall("the bootstrap", s.first, client.WithConfig(talosconfig), func(ctx context.Context, c *client.Client) error {
		return c.Bootstrap(ctx, &machineapi.BootstrapRequest{})
	})
}

func (s *site) awaitCall(what, address string, credentials client.OptionFunc, call func(context.Context, *client.Client) error) {
	await(s.t, what, func(ctx context.Context) error {
		c, err := client.New(ctx, credentials, client.WithEndpoints(address), client.WithGRPCDialOptions(grpc.WithDisableServiceConfig()))
		if err != nil {
			return err
		}
		defer func() { _ = c.Close() }()
		return call(ctx, c)
	})
}

// nodes reads the Nodes from etcd.
func (s *site) nodes() (nodes []corev1.Node, err error) {
	err = s.with("cp-1", func(ctx context.Context, c *clientv3.Client) error {
		stored, err := c.Get(ctx, "/registry/minions/", clientv3.WithPrefix())
		if err != nil {
			return err
		}
		nodes = make([]corev1.Node, len(stored.Kvs))
		for n, pair := range stored.Kvs {
			if _, _, err := scheme.Codecs.UniversalDeserializer().Decode(pair.Value, nil, &nodes[n]); err != nil {
				return err
			}
		}
		return nil
	})
	return nodes, err
}

func nodeReady(node corev1.Node) bool {
	for _, condition := range node.Status.Conditions {
		if condition.Type == corev1.NodeReady {
			return condition.Status == corev1.ConditionTrue
		}
	}
	return false
}

// awaitNodes waits until each machine has a Ready Node, and returns the Nodes by address. There must be no others.
func (s *site) awaitNodes() map[string]corev1.Node {
	byAddress := map[string]corev1.Node{}
	await(s.t, "the Nodes", func(context.Context) error {
		nodes, err := s.nodes()
		if err != nil {
			return err
		}
		require.LessOrEqual(s.t, len(nodes), len(s.farm.Nodes()), "a stale Node is left")
		for _, node := range nodes {
			byAddress[node.Status.Addresses[0].Address] = node
		}
		for _, m := range s.farm.Nodes() {
			if !nodeReady(byAddress[m.Address()]) {
				return fmt.Errorf("%s has no Ready Node", m.Name())
			}
		}
		return nil
	})
	return byAddress
}

// verify checks the machines and the data without Ichor, and then writes one more key.
func (s *site) verify() {
	nodes := s.awaitNodes()
	for _, m := range s.farm.Nodes() {
		system := m.System()
		require.EqualValues(s.t, s.want.platform, system.Platform, m.Name())
		require.Equal(s.t, s.want.overlay, schematic.ReadBoot([]byte(system.SchematicText)).Overlay, m.Name())
		require.Equal(s.t, s.want.extensions, system.Extensions, m.Name())
		require.Equal(s.t, s.want.talos, system.Version, m.Name())
		require.Equal(s.t, s.want.kubernetes, m.KubeletVersion(), m.Name())

		node := nodes[m.Address()]
		require.Equal(s.t, s.nodeNames[m.Address()], node.Name, m.Name())
		require.Equal(s.t, m.UUID(), node.Status.NodeInfo.SystemUUID, m.Name())
		require.False(s.t, node.Spec.Unschedulable, m.Name())
		if m.Role() == talossim.ControlPlane {
			require.Equal(s.t, s.keys, s.storedKeys(m.Name()), m.Name())
		}
	}
	s.keys++
	require.NoError(s.t, s.with("cp-1", func(ctx context.Context, c *clientv3.Client) error {
		_, err := c.Put(ctx, fmt.Sprint(siteData, s.keys), "a value")
		return err
	}))
}

const siteData = "/registry/site-data/"

func (s *site) storedKeys(name string) (count int) {
	await(s.t, "etcd on "+name, func(context.Context) error {
		return s.with(name, func(ctx context.Context, c *clientv3.Client) error {
			stored, err := c.Get(ctx, siteData, clientv3.WithPrefix())
			if err == nil {
				count = len(stored.Kvs)
			}
			return err
		})
	})
	return count
}

// recreate replaces a machine with one that boots the current disk image, and waits for maintenance mode.
func (s *site) recreate(name string) {
	require.NoError(s.t, s.farm.Recreate(name, s.want.talos, s.want.schematicID(s.t)))
	s.awaitPrinted("ichor discover "+s.farm.Node(name).Address(), s.farm.Node(name).UUID())
}

func (s *site) readFile(name string) string {
	text, err := os.ReadFile(s.path("fleet", name))
	require.NoError(s.t, err)
	return string(text)
}
