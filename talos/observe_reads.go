package talos

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	"github.com/siderolabs/talos/pkg/machinery/resources/cluster"
	configres "github.com/siderolabs/talos/pkg/machinery/resources/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/talos/secretbundle"
)

// maintenance reads what a machine in maintenance mode shows to anyone.
func (l *look) maintenance(ctx context.Context) {
	l.observation.Mode = ModeMaintenance
	l.observation.Fingerprint = l.session.fingerprint
	l.common(ctx)
	if !l.target.Layouts {
		l.read(ctx, "reading its disks", l.client.limits.read, l.session.readDisks)
	}
	if !l.target.Links {
		l.links(ctx)
	}
	l.read(ctx, "reading its boot image", l.client.limits.read, l.session.readBootImage)
	l.wg.Wait()
}

// links reads the network links. They count as unread until that succeeds, which also covers a panic.
func (l *look) links(ctx context.Context) {
	l.mu.Lock()
	l.observation.LinksUnread = true
	l.mu.Unlock()
	l.read(ctx, "reading its links", l.client.limits.read, func(ctx context.Context) (func(*Observation), error) {
		apply, err := l.session.readLinks(ctx)
		if err != nil {
			return nil, err
		}
		return func(o *Observation) {
			apply(o)
			o.LinksUnread = false
		}, nil
	})
}

// configured reads what a configured machine shows.
func (l *look) configured(ctx context.Context) {
	l.observation.Mode = ModeConfigured
	l.common(ctx)
	l.read(ctx, "reading its storage", l.client.limits.read, l.session.readEphemeral)
	if !l.target.SkipDiscovery {
		l.read(ctx, "reading discovery", l.client.limits.read, l.session.readDiscovery)
	}
	l.read(ctx, "reading its Node", l.client.limits.read, l.session.readNode)
	if l.target.ControlPlane {
		l.etcd(ctx)
	} else {
		l.read(ctx, "reading its services", l.client.limits.read, l.session.readServices)
	}
	l.admin(ctx)
	l.wg.Wait()
}

// common reads what both modes show.
func (l *look) common(ctx context.Context) {
	l.read(ctx, "reading its UUID", l.client.limits.read, l.session.readIdentity)
	l.read(ctx, "reading its version", l.client.limits.read, l.readVersion)
	l.read(ctx, "reading its hostname", l.client.limits.read, l.session.readHostname)
	l.read(ctx, "reading its addresses", l.client.limits.read, l.session.readAddresses)
	l.read(ctx, "reading its type", l.client.limits.read, l.session.readType)
	if l.target.Links {
		l.links(ctx)
	}
	if l.target.Layouts {
		l.read(ctx, "reading its disks", l.client.limits.read, l.session.readLayouts)
	}
}

// admin reads what Talos shows to os:admin only, over a connection of its own.
func (l *look) admin(ctx context.Context) {
	l.wg.Go(func() {
		defer l.client.scrubber.Recover(l.unhandled("reading its stage"))
		session, err := l.client.alive(ctx, l.target, secretbundle.RoleAdmin, false)
		if err != nil {
			l.noteLostReply(err)
			l.problem(err)
			return
		}
		var inner look
		inner.client, inner.target, inner.session, inner.observation = l.client, l.target, session, &Observation{}
		inner.read(ctx, "reading its boot ID", l.client.limits.read, func(ctx context.Context) (func(*Observation), error) {
			id, err := session.bootID(ctx)
			return func(o *Observation) { o.BootID = id }, err
		})
		inner.probe(ctx, "reading its boot entries", l.client.limits.read, func(ctx context.Context) (func(*Observation), error) {
			entries := session.readBootEntries(ctx, l.cache())
			return func(o *Observation) { o.BootEntries = entries }, nil
		})
		inner.read(ctx, "reading its uptime", l.client.limits.read, func(ctx context.Context) (func(*Observation), error) {
			at, err := l.bootedAt(ctx, session)
			if isLostReply(err) { // Any other failure leaves it unknown, and must not block a repair.
				return nil, err
			}
			return func(o *Observation) { o.BootedAt = at }, nil
		})
		inner.read(ctx, "reading its config", l.client.limits.read, session.readActive)
		inner.read(ctx, "reading its stored config", l.client.limits.read, session.readPersistent)
		inner.wg.Wait()
		l.mu.Lock()
		defer l.mu.Unlock()
		l.addProblemsOf(&inner)
		l.observation.BootID = inner.observation.BootID
		l.observation.BootedAt = inner.observation.BootedAt
		l.observation.BootEntries = inner.observation.BootEntries
		l.observation.Active, l.observation.ActiveDigest = inner.observation.Active, inner.observation.ActiveDigest
		l.observation.Persistent, l.observation.PersistentDigest = inner.observation.Persistent, inner.observation.PersistentDigest
	})
}

// etcd reads the etcd side of a control plane. Talos's etcd calls hang until their deadline while etcd doesn't run, so they are
// made only where the service does, or where that is not known.
func (l *look) etcd(ctx context.Context) {
	l.probe(ctx, "checking for etcd data", l.client.limits.read, l.session.readData)
	l.wg.Go(func() {
		var first look
		first.client, first.target, first.session, first.observation = l.client, l.target, l.session, &Observation{}
		first.read(ctx, "reading its services", l.client.limits.read, l.session.readServices)
		first.wg.Wait()
		l.mu.Lock()
		l.addProblemsOf(&first)
		seen := first.observation.Etcd
		l.observation.Etcd.Service, l.observation.Etcd.ServiceMessage = seen.Service, seen.ServiceMessage
		l.observation.Etcd.ServiceHealthy, l.observation.Services = seen.ServiceHealthy, first.observation.Services
		known := len(first.problems) == 0
		if known && seen.Service != "Running" {
			l.observation.Etcd.MembersProblem = "etcd is not running"
		}
		l.mu.Unlock()
		if seen.Service == "Preparing" {
			l.probe(ctx, "reading where it looks for etcd", l.client.limits.read, l.session.readJoinAddresses)
		}
		if !known || seen.Service == "Running" {
			l.probe(ctx, "reading etcd's status", l.client.limits.etcd, l.session.readEtcdStatus)
			l.members(ctx)
		}
	})
}

// members reads the member list; that etcd gives none is a fact about etcd and not a problem of the observation.
func (l *look) members(ctx context.Context) {
	l.probe(ctx, "reading etcd's members", l.client.limits.etcd, func(ctx context.Context) (func(*Observation), error) {
		members, err := l.session.members(ctx)
		if status.Code(err) == codes.PermissionDenied {
			return nil, err
		}
		return func(o *Observation) {
			if err != nil {
				o.Etcd.MembersProblem = l.session.failed("reading etcd's members", err).Error()
				return
			}
			o.Etcd.Members = members
		}, nil
	})
}

func (s *Session) readActive(ctx context.Context) (func(*Observation), error) {
	known, err := s.readConfig(ctx, configres.ActiveID)
	return func(o *Observation) { o.Active, o.ActiveDigest = known.provider, known.digest }, err
}

func (s *Session) readPersistent(ctx context.Context) (func(*Observation), error) {
	known, err := s.readConfig(ctx, configres.PersistentID)
	return func(o *Observation) { o.Persistent, o.PersistentDigest = known.provider, known.digest }, err
}

func (l *look) readVersion(ctx context.Context) (func(*Observation), error) {
	tag, platform, err := l.session.versionAndPlatform(ctx)
	return func(o *Observation) {
		o.TalosVersion = tag
		l.platform = platform
	}, err
}

func (s *Session) readHostname(ctx context.Context) (func(*Observation), error) {
	found, err := get[*network.HostnameStatus](ctx, s.state, network.NamespaceName, network.HostnameStatusType, network.HostnameID)
	if errors.Is(err, errMissing) {
		return func(*Observation) {}, nil
	}
	if err != nil {
		return nil, err
	}
	name := s.fact(found.TypedSpec().Hostname)
	return func(o *Observation) { o.Hostname = name }, nil
}

func (s *Session) readAddresses(ctx context.Context) (func(*Observation), error) {
	all, err := list[*network.NodeAddress](ctx, s.state, network.NamespaceName, network.NodeAddressType)
	if err != nil {
		return nil, err
	}
	byID := map[string][]string{}
	for _, found := range all {
		id := found.Metadata().ID()
		for _, prefix := range found.TypedSpec().Addresses {
			byID[id] = append(byID[id], prefix.Addr().String())
		}
	}
	current, routed := byID[network.NodeAddressCurrentID], byID[network.NodeAddressRoutedID]
	external := xslices.Filter(current, func(address string) bool {
		return len(routed) > 0 && !slices.Contains(routed, address)
	})
	onLinks, err := s.readAddressLinks(ctx, current)
	if err != nil {
		return nil, err
	}
	return func(o *Observation) { o.Addresses, o.External, o.AddressLinks = current, external, onLinks }, nil
}

func (s *Session) readType(ctx context.Context) (func(*Observation), error) {
	found, err := get[*configres.MachineType](ctx, s.state, configres.NamespaceName, configres.MachineTypeType, configres.MachineTypeID)
	if errors.Is(err, errMissing) {
		return func(*Observation) {}, nil
	}
	if err != nil {
		return nil, err
	}
	kind := found.MachineType().String()
	if found.MachineType() == machine.TypeUnknown {
		kind = ""
	}
	return func(o *Observation) { o.MachineType = kind }, nil
}

func (s *Session) readServices(ctx context.Context) (func(*Observation), error) {
	services, err := s.services(ctx)
	if err != nil {
		return nil, err
	}
	return func(o *Observation) {
		o.Services = services
		etcd, _ := ServiceNamed(services, "etcd")
		o.Etcd.Service, o.Etcd.ServiceMessage, o.Etcd.ServiceHealthy = etcd.State, etcd.Message, etcd.Healthy
	}, nil
}

// Services returns the state of the Talos services.
func (s *Session) Services(ctx context.Context) ([]Service, error) {
	services, err := s.services(ctx)
	return services, s.failed("reading its services", err)
}

func (s *Session) services(ctx context.Context) ([]Service, error) {
	reply, err := s.machine.ServiceList(ctx, &emptypb.Empty{})
	one, err := single(reply.GetMessages(), err)
	if err != nil {
		return nil, err
	}
	var services []Service
	for _, info := range one.GetServices() {
		service := Service{ID: s.fact(info.GetId()), State: s.fact(info.GetState())}
		if health := info.GetHealth(); health != nil && !health.GetUnknown() {
			service.Healthy = factOf(health.GetHealthy(), nil)
		}
		if events := info.GetEvents().GetEvents(); len(events) > 0 {
			last := events[len(events)-1]
			service.Message = sane(s.scrubber, last.GetMsg())
			service.Changed = last.GetTs().AsTime()
			service.Started, service.Loaded = startedAt(events), events[0].GetTs().AsTime()
		}
		services = append(services, service)
	}
	return s.withEtcdMembership(ctx, services)
}

// startedAt is the time of the event with which a service that runs began to: later ones in that state tell of its health.
func startedAt(events []*machineapi.ServiceEvent) time.Time {
	const running = "Running"
	if events[len(events)-1].GetState() != running {
		return time.Time{}
	}
	for n := len(events) - 1; n > 0; n-- {
		if events[n-1].GetState() != running {
			return events[n].GetTs().AsTime()
		}
	}
	return time.Time{}
}

func (s *Session) readEphemeral(ctx context.Context) (func(*Observation), error) {
	mounted, err := s.mounted(ctx, constants.EphemeralPartitionLabel)
	return func(o *Observation) { o.EphemeralMounted = factOf(mounted, nil) }, err
}

func (s *Session) readData(ctx context.Context) (func(*Observation), error) {
	stage, err := s.stage(ctx)
	if err != nil {
		return nil, err
	}
	data, err := s.etcdData(ctx, stage.Name)
	return func(o *Observation) { o.Etcd.Data = data }, err
}

func (s *Session) readEtcdStatus(ctx context.Context) (func(*Observation), error) {
	var found EtcdObservation
	err := s.etcdStatus(ctx, &found)
	if status.Code(err) == codes.PermissionDenied {
		return nil, err
	}
	if err != nil {
		// An etcd that does not answer is no problem of the observation: its service says why.
		return func(*Observation) {}, nil
	}
	if len(found.Errors) > 0 {
		// That etcd gives no alarms is a fact about etcd: then what its errors mean is not known.
		found.Alarms, _ = s.alarms(ctx)
	}
	return func(o *Observation) {
		o.Etcd.MemberID, o.Etcd.Leader, o.Etcd.Learner, o.Etcd.Errors = found.MemberID, found.Leader, found.Learner, found.Errors
		o.Etcd.DBSize, o.Etcd.DBSizeInUse, o.Etcd.Alarms = found.DBSize, found.DBSizeInUse, found.Alarms
		o.Etcd.Version, o.Etcd.StorageVersion = found.Version, found.StorageVersion
		o.Etcd.RaftIndex, o.Etcd.RaftApplied = found.RaftIndex, found.RaftApplied
	}, nil
}

func (s *Session) readDiscovery(ctx context.Context) (func(*Observation), error) {
	members, err := list[*cluster.Member](ctx, s.state, cluster.NamespaceName, cluster.MemberType)
	if err != nil {
		return nil, err
	}
	found := []DiscoveredMember{}
	for _, member := range members {
		spec := member.TypedSpec()
		one := DiscoveredMember{Name: s.fact(spec.Hostname), MachineType: spec.MachineType.String()}
		for _, address := range spec.Addresses {
			one.Addresses = append(one.Addresses, address.String())
		}
		found = append(found, one)
	}
	return func(o *Observation) { o.Discovery = found }, nil
}

func (s *Session) readNode(ctx context.Context) (func(*Observation), error) {
	statuses, err := list[*k8s.NodeStatus](ctx, s.state, k8s.NamespaceName, k8s.NodeStatusType)
	if err != nil {
		return nil, err
	}
	if len(statuses) != 1 {
		return func(*Observation) {}, nil
	}
	spec := statuses[0].TypedSpec()
	return func(o *Observation) {
		o.NodeReady, o.Unschedulable = factOf(spec.NodeReady, nil), factOf(spec.Unschedulable, nil)
		o.CordonedBy = s.fact(spec.Annotations[cordonAnnotation])
	}, nil
}

// readDisks reads the disks, and what was discovered on each.
func (s *Session) readDisks(ctx context.Context) (func(*Observation), error) {
	disks, volumes, err := s.listDisks(ctx)
	return s.observedDisks(disks, volumes, func(string) *Layout { return nil }), err
}

func (s *Session) listDisks(ctx context.Context) ([]*block.Disk, []*block.DiscoveredVolume, error) {
	disks, err := list[*block.Disk](ctx, s.state, block.NamespaceName, block.DiskType)
	if err != nil {
		return nil, nil, err
	}
	volumes, err := list[*block.DiscoveredVolume](ctx, s.state, block.NamespaceName, block.DiscoveredVolumeType)
	return disks, volumes, err
}

func (s *Session) observedDisks(disks []*block.Disk, volumes []*block.DiscoveredVolume, layout func(id string) *Layout) func(*Observation) {
	found := make([]Disk, len(disks))
	for n, disk := range disks {
		found[n] = s.disk(disk, volumes)
		found[n].Layout = layout(disk.Metadata().ID())
	}
	slices.SortFunc(found, func(a, b Disk) int { return strings.Compare(a.Path, b.Path) })
	installed := slices.ContainsFunc(volumes, func(volume *block.DiscoveredVolume) bool {
		return volume.TypedSpec().PartitionLabel == constants.MetaPartitionLabel
	})
	return func(o *Observation) {
		o.Disks = found
		o.Preinstalled = factOf(installed, nil)
		o.SystemDisk = xslices.Find(found, holdsTalos)
	}
}

func holdsTalos(disk Disk) bool {
	return slices.ContainsFunc(disk.Contents, func(content string) bool {
		return strings.HasPrefix(content+" ", "partition "+constants.MetaPartitionLabel+" ")
	})
}

func (s *Session) disk(disk *block.Disk, volumes []*block.DiscoveredVolume) Disk {
	spec := disk.TypedSpec()
	found := Disk{
		Path: s.fact(spec.DevPath), Size: spec.Size, Model: s.fact(spec.Model), Serial: s.fact(spec.Serial), WWID: s.fact(spec.WWID), ReadOnly: spec.Readonly,
		Modalias: s.fact(spec.Modalias), UUID: s.fact(spec.UUID), BusPath: s.fact(spec.BusPath), Transport: s.fact(spec.Transport),
		Rotational: spec.Rotational, CDROM: spec.CDROM,
	}
	for _, link := range spec.Symlinks {
		found.Symlinks = append(found.Symlinks, s.fact(link))
	}
	for _, volume := range volumes {
		on := volume.TypedSpec()
		switch {
		case on.ParentDevPath == spec.DevPath || (on.Parent != "" && on.Parent == disk.Metadata().ID()):
			found.Contents = append(found.Contents, s.fact(strings.Join(strings.Fields("partition "+on.PartitionLabel+" "+on.Name), " ")))
		case on.DevPath == spec.DevPath && on.Name != "":
			found.Contents = append(found.Contents, s.fact(on.Name))
		}
	}
	slices.Sort(found.Contents)
	return found
}
