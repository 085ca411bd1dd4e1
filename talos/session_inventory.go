package talos

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/siderolabs/talos/pkg/machinery/nethelpers"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	"github.com/siderolabs/talos/pkg/machinery/resources/cluster"
	"github.com/siderolabs/talos/pkg/machinery/resources/hardware"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	runtimeres "github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	timeres "github.com/siderolabs/talos/pkg/machinery/resources/time"
	"go.yaml.in/yaml/v4"
)

// The reads in this file serve diagnosis. No decision depends on them.

// Inventory is what a machine has, beyond an [Observation].
type Inventory struct {
	Disks      []Disk
	Volumes    []VolumeStatus
	Extensions []Extension
}

// VolumeStatus describes a system or user volume.
type VolumeStatus struct {
	ID, Type, Phase, Location, Message string
	Size                               uint64
}

// Extension is an installed system extension.
type Extension struct{ Name, Version string }

// Inventory returns the parts that it could read, and the errors of the others.
func (s *Session) Inventory(ctx context.Context) (Inventory, error) {
	var seen Observation
	apply, diskErr := s.readDisks(ctx)
	if diskErr == nil {
		apply(&seen)
	}
	found := Inventory{Disks: seen.Disks}
	volumes, volumeErr := list[*block.VolumeStatus](ctx, s.state, block.NamespaceName, block.VolumeStatusType)
	for _, volume := range volumes {
		spec := volume.TypedSpec()
		found.Volumes = append(found.Volumes, VolumeStatus{ID: s.fact(volume.Metadata().ID()), Type: spec.Type.String(), Phase: spec.Phase.String(),
			Location: s.fact(spec.Location), Message: sane(s.scrubber, spec.ErrorMessage), Size: spec.Size})
	}
	extensions, extensionErr := list[*runtimeres.ExtensionStatus](ctx, s.state, runtimeres.NamespaceName, runtimeres.ExtensionStatusType)
	for _, extension := range extensions {
		meta := extension.TypedSpec().Metadata
		found.Extensions = append(found.Extensions, Extension{s.fact(meta.Name), s.fact(meta.Version)})
	}
	return found, errors.Join(s.failed("reading its disks", diskErr), s.failed("reading its volumes", volumeErr), s.failed("reading its extensions", extensionErr))
}

// Interface is a network interface.
type Interface struct {
	Name, State string
	// RawIP reports that its packets have no Ethernet header, as with WireGuard.
	RawIP bool
	// Addresses are in CIDR notation.
	Addresses []string
}

// Interfaces lists the machine's network interfaces.
func (s *Session) Interfaces(ctx context.Context) ([]Interface, error) {
	links, err := list[*network.LinkStatus](ctx, s.state, network.NamespaceName, network.LinkStatusType)
	if err != nil {
		return nil, s.failed("reading its interfaces", err)
	}
	addresses, err := list[*network.AddressStatus](ctx, s.state, network.NamespaceName, network.AddressStatusType)
	byLink := map[string][]string{}
	for _, address := range addresses {
		spec := address.TypedSpec()
		byLink[spec.LinkName] = append(byLink[spec.LinkName], spec.Address.String())
	}
	var found []Interface
	for _, link := range links {
		name, spec := link.Metadata().ID(), link.TypedSpec()
		found = append(found, Interface{Name: s.fact(name), State: spec.OperationalState.String(), RawIP: spec.Type == nethelpers.LinkNone, Addresses: byLink[name]})
	}
	return found, s.failed("reading its addresses", err)
}

// statusResources maps types to namespaces. It is an allowlist, because some types that Talos does
// not mark as sensitive hold file contents, environment variables or kernel arguments.
var statusResources = map[resource.Type]resource.Namespace{
	block.DiscoveredVolumeType:     block.NamespaceName,
	block.DiskType:                 block.NamespaceName,
	block.MountStatusType:          block.NamespaceName,
	block.VolumeStatusType:         block.NamespaceName,
	cluster.MemberType:             cluster.NamespaceName,
	hardware.MemoryModuleType:      hardware.NamespaceName,
	hardware.ProcessorType:         hardware.NamespaceName,
	hardware.SystemInformationType: hardware.NamespaceName,
	k8s.NodeStatusType:             k8s.NamespaceName,
	k8s.StaticPodStatusType:        k8s.NamespaceName,
	network.AddressStatusType:      network.NamespaceName,
	network.HostnameStatusType:     network.NamespaceName,
	network.LinkStatusType:         network.NamespaceName,
	network.ResolverStatusType:     network.NamespaceName,
	network.RouteStatusType:        network.NamespaceName,
	network.TimeServerStatusType:   network.NamespaceName,
	runtimeres.DiagnosticType:      runtimeres.NamespaceName,
	runtimeres.ExtensionStatusType: runtimeres.NamespaceName,
	runtimeres.MachineStatusType:   runtimeres.NamespaceName,
	runtimeres.SecurityStateType:   runtimeres.NamespaceName,
	timeres.StatusType:             runtimeres.NamespaceName,
}

// StatusResources calls each with the redacted YAML of every type of status resource that the
// machine has, or with the error of reading it. It requires [RoleReader].
func (s *Session) StatusResources(ctx context.Context, each func(name string, text []byte, err error)) {
	for _, kind := range slices.Sorted(maps.Keys(statusResources)) {
		name, _, _ := strings.Cut(strings.ToLower(kind), ".")
		if text, err := s.resourceYAML(ctx, kind); err != nil || len(text) > 0 {
			each(name, text, s.failed("reading its "+name, err))
		}
	}
}

func (s *Session) resourceYAML(ctx context.Context, kind resource.Type) ([]byte, error) {
	all, err := list[resource.Resource](ctx, s.state, statusResources[kind], kind)
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	for _, one := range all {
		var document yaml.Node
		if err := document.Encode(map[string]any{"id": one.Metadata().ID(), "spec": one.Spec()}); err != nil {
			return nil, errors.New("cannot encode the resource")
		}
		s.redactYAML(&document)
		text, err := yaml.Marshal(&document)
		if err != nil {
			return nil, errors.New("cannot encode the resource")
		}
		out.WriteString("---\n")
		out.Write(text)
	}
	return out.Bytes(), nil
}

// redactYAML works on values, because the encoder may fold or escape a secret.
func (s *Session) redactYAML(node *yaml.Node) {
	if clean := redactLine(s.scrubber, node.Value); clean != node.Value || node.ShortTag() == "!!binary" {
		if node.ShortTag() == "!!binary" {
			clean = "(binary)"
		}
		*node = yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: clean}
	}
	for _, child := range node.Content {
		s.redactYAML(child)
	}
}
