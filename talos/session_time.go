package talos

import (
	"context"
	"slices"

	timeapi "github.com/siderolabs/talos/pkg/machinery/api/time"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// mostTimeServers limits the servers that one check asks.
const mostTimeServers = 8

// NoTimeWithoutNTS is the problem of a machine that uses NTS. Talos sends only plain queries on request,
// so its servers may still answer Talos itself.
const NoTimeWithoutNTS = "none of its time servers answers a query without NTS"

// CheckTimeServers has the machine query its time servers. It returns why none of them answers, or "".
// An error means that the result is unknown. It requires [RoleOperator].
func (s *Session) CheckTimeServers(ctx context.Context) (problem string, err error) {
	const doing = "checking its time servers"
	found, err := get[*network.TimeServerStatus](ctx, s.state, network.NamespaceName, network.TimeServerStatusType, network.TimeServerID)
	if err != nil {
		return "", s.failed(doing, err)
	}
	servers := found.TypedSpec().NTPServers
	servers = slices.Clip(servers[:min(len(servers), mostTimeServers)])
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan error, len(servers))
	for _, server := range servers {
		go func() {
			_, err := timeapi.NewTimeServiceClient(s.channel).TimeCheck(ctx, &timeapi.TimeRequest{Server: server})
			results <- err
		}()
	}
	var unknown error
	lookups := 0
	for range servers {
		err := <-results
		if err == nil {
			return "", nil
		}
		if status.Code(err) != codes.Unknown { // Talos gives a failed query no code of its own.
			unknown = s.failed(doing, err)
		}
		if failedLookup(status.Convert(err).Message()) {
			lookups++
		}
	}
	if unknown != nil {
		return "", unknown
	}
	if lookups == len(servers) && lookups > 0 {
		return "the lookup of its time servers fails", nil
	}
	if found.TypedSpec().UseNTS {
		return NoTimeWithoutNTS, nil
	}
	return "none of its time servers answers", nil // Their names may come from an encrypted patch.
}
