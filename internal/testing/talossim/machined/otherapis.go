package machined

import (
	"context"
	"fmt"
	"path"
	"strings"
	"time"

	clusterapi "github.com/siderolabs/talos/pkg/machinery/api/cluster"
	storageapi "github.com/siderolabs/talos/pkg/machinery/api/storage"
	timeapi "github.com/siderolabs/talos/pkg/machinery/api/time"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/timestamppb"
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
	if strings.Contains(in.GetServer(), "dead-ntp") {
		return nil, fmt.Errorf("error querying NTP server %q: i/o timeout", in.GetServer())
	}
	return t.answer(in.GetServer()), nil
}

func (m *Machine) publishTimeServers(p config.Provider) {
	status := network.NewTimeServerStatus(network.NamespaceName, network.TimeServerID)
	status.TypedSpec().NTPServers = []string{"time.cloudflare.com"}
	if c := p.NetworkTimeSyncConfig(); c != nil && len(c.Servers()) > 0 {
		status.TypedSpec().NTPServers = c.Servers()
	}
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
