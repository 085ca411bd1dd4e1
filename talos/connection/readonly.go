package connection

import (
	"context"
	"fmt"
	"slices"

	cosiapi "github.com/cosi-project/runtime/api/v1alpha1"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	timeapi "github.com/siderolabs/talos/pkg/machinery/api/time"
	"google.golang.org/grpc"
)

// readMethods are the calls that change nothing on a machine. A new call is refused until it is listed.
var readMethods = []string{
	cosiapi.State_Get_FullMethodName,
	cosiapi.State_List_FullMethodName,
	cosiapi.State_Watch_FullMethodName,
	machineapi.MachineService_Containers_FullMethodName,
	machineapi.MachineService_Dmesg_FullMethodName,
	machineapi.MachineService_EtcdAlarmList_FullMethodName,
	machineapi.MachineService_EtcdMemberList_FullMethodName,
	machineapi.MachineService_EtcdSnapshot_FullMethodName,
	machineapi.MachineService_EtcdStatus_FullMethodName,
	machineapi.MachineService_Events_FullMethodName,
	machineapi.MachineService_List_FullMethodName,
	machineapi.MachineService_Logs_FullMethodName,
	machineapi.MachineService_LogsContainers_FullMethodName,
	machineapi.MachineService_Netstat_FullMethodName,
	machineapi.MachineService_PacketCapture_FullMethodName,
	machineapi.MachineService_Read_FullMethodName,
	machineapi.MachineService_ServiceList_FullMethodName,
	machineapi.MachineService_Version_FullMethodName,
	timeapi.TimeService_TimeCheck_FullMethodName,
}

// checkRead refuses a call that could change the machine. request is nil for a stream.
func checkRead(method string, request any) error {
	apply, _ := request.(*machineapi.ApplyConfigurationRequest)
	// A dry run in any other mode stops the timer that rolls back a tried config.
	if slices.Contains(readMethods, method) || apply.GetDryRun() && apply.GetMode() == machineapi.ApplyConfigurationRequest_TRY {
		return nil
	}
	return fmt.Errorf("%s could change the machine, and this client is read-only: %w", method, ErrNotSent)
}

// ReadOnlyOptions make a connection enforce talos.ClientOptions.ReadOnly.
func ReadOnlyOptions() []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithChainUnaryInterceptor(func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
			if err := checkRead(method, req); err != nil {
				return err
			}
			return invoke(ctx, method, req, reply, cc, opts...)
		}),
		grpc.WithChainStreamInterceptor(func(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, stream grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
			if err := checkRead(method, nil); err != nil {
				return nil, err
			}
			return stream(ctx, desc, cc, method, opts...)
		}),
	}
}
