package machined

import (
	"context"
	"fmt"
	"path"
	"time"

	clusterapi "github.com/siderolabs/talos/pkg/machinery/api/cluster"
	storageapi "github.com/siderolabs/talos/pkg/machinery/api/storage"
	timeapi "github.com/siderolabs/talos/pkg/machinery/api/time"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	timeres "github.com/siderolabs/talos/pkg/machinery/resources/time"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"ichor.maesh.dev/test/support/uplink"
)

type storageAPI struct {
	storageapi.UnimplementedStorageServiceServer
	m *Machine
}

// Disks are the machine's disks, the one with Talos marked.
func (s *storageAPI) Disks(context.Context, *emptypb.Empty) (*storageapi.DisksResponse, error) {
	disks := &storageapi.Disks{}
	if !s.m.cfg.Container {
		for _, d := range s.m.cfg.Disks {
			disks.Disks = append(disks.Disks, &storageapi.Disk{
				DeviceName: d.DevPath, Size: d.Size, Model: d.Model, Serial: d.Serial, Readonly: d.Readonly,
				SystemDisk: d.DevPath == s.m.cfg.Store.systemDisk(), BusPath: "/simulated/" + path.Base(d.DevPath),
			})
		}
	}
	return &storageapi.DisksResponse{Messages: []*storageapi.Disks{disks}}, nil
}

type timeAPI struct {
	timeapi.UnimplementedTimeServiceServer
	m *Machine
}

func (t *timeAPI) answer(server string) *timeapi.TimeResponse {
	now := timestamppb.New(time.Now())
	return &timeapi.TimeResponse{Messages: []*timeapi.Time{{Server: server, Localtime: now, Remotetime: now}}}
}

// Time asks the machine's time server, which here agrees with the machine.
func (t *timeAPI) Time(context.Context, *emptypb.Empty) (*timeapi.TimeResponse, error) {
	return t.answer("time.cloudflare.com"), nil
}

func (t *timeAPI) TimeCheck(_ context.Context, in *timeapi.TimeRequest) (*timeapi.TimeResponse, error) {
	if err := uplink.Of(t.m.conf.current()).QueryTime(in.GetServer()); err != nil {
		return nil, fmt.Errorf("error querying NTP server %q: %w", in.GetServer(), err)
	}
	return t.answer(in.GetServer()), nil
}

// publishTime follows a config. The first one of a boot decides whether the time is in sync, which it then stays.
func (m *Machine) publishTime(p config.Provider, first bool) {
	link := uplink.Of(p)
	servers := network.NewTimeServerStatus(network.NamespaceName, network.TimeServerID)
	servers.TypedSpec().NTPServers = link.TimeServers()
	servers.TypedSpec().UseNTS = link.UsesNTS(m.TalosVersion())
	m.put(servers)

	status := timeres.NewStatus()
	status.TypedSpec().Synced = link.GetsTime() || !first && m.synced()
	m.put(status)
}

// HealthCheck tells what it waits for and ends in an error when that doesn't come within the caller's time.
func (a *api) HealthCheck(in *clusterapi.HealthCheckRequest, srv grpc.ServerStreamingServer[clusterapi.HealthCheckProgress]) error {
	if err := a.m.controlPlaneOnly("cluster health check"); err != nil {
		return err
	}
	ctx := srv.Context()
	if d := in.GetWaitTimeout().AsDuration(); d > 0 {
		var cancel context.CancelFunc
		ctx, cancel = a.m.pace.after(ctx, d)
		defer cancel()
	}
	for _, check := range a.m.healthChecks() {
		shown := ""
		ok := a.m.pace.Poll(ctx, 5*time.Second, func() bool {
			text := "waiting for " + check.name + ": OK"
			problem := check.problem()
			if problem != "" {
				text = "waiting for " + check.name + ": " + problem
			}
			if text != shown {
				shown = text
				_ = srv.Send(&clusterapi.HealthCheckProgress{Message: text}) // a broken stream ends the poll by its context
			}
			return problem == ""
		})
		if !ok {
			return fmt.Errorf("waiting for %s: %w", check.name, context.Cause(ctx))
		}
	}
	return nil
}
