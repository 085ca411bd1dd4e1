// Package discovery probes addresses for Talos machines in maintenance mode. It uses no credentials,
// and changes nothing.
package discovery

import (
	"cmp"
	"context"
	"errors"
	"net"
	"time"

	"k8s.io/utils/clock"

	"ichor.maesh.dev/internal/network/nodeproxy"
	"ichor.maesh.dev/talos"
)

// PortState is the result of a TCP connection to the Talos API port.
type PortState int

const (
	PortOpen PortState = iota // or not checked
	PortClosed
	PortTimedOut
)

// Probe is the result of contacting an address without credentials.
type Probe struct {
	talos.Observation
	Port PortState
}

// shouldRetry reports whether a busy machine or network could explain the result.
func shouldRetry(answer Probe) bool {
	switch {
	case answer.Port != PortOpen:
		return answer.Port == PortTimedOut
	case answer.Mode == talos.ModeMaintenance:
		return answer.UUID == ""
	case answer.Mode == talos.ModeConfigured, answer.Problem == "":
		return false
	}
	return !answer.ClientCertificateRequired
}

func RetryOnce(try func() Probe) Probe {
	found := try()
	if shouldRetry(found) {
		found = try()
	}
	return found
}

// Ask probes an address. It checks the port first to skip unused addresses quickly.
func Ask(ctx context.Context, clock clock.PassiveClock, timeout time.Duration, address string) Probe {
	conn, err := nodeproxy.Dial(ctx, talos.Target{Endpoint: address}.Address(), timeout)
	var late net.Error
	switch {
	case errors.Is(err, nodeproxy.ErrProxy): // The observation says so.
		return ObserveMaintenance(ctx, clock, address)
	case errors.As(err, &late) && late.Timeout():
		return Probe{Port: PortTimedOut}
	case err != nil:
		return Probe{Port: PortClosed}
	}
	_ = conn.Close()
	return ObserveMaintenance(ctx, clock, address)
}

// ObserveMaintenance observes a machine without credentials.
func ObserveMaintenance(ctx context.Context, clock clock.PassiveClock, address string) Probe {
	client := talos.NewClient(nil, talos.ClientOptions{Clock: clock, ReadOnly: true})
	defer client.Close()
	return Probe{Observation: client.Observe(ctx, talos.Target{Name: address, Endpoint: address})}
}

// ProbeFailure explains why a probe found no usable machine.
func ProbeFailure(answer Probe) string {
	switch {
	case answer.Mode == talos.ModeMaintenance && answer.UUID == "":
		return "the machine is in maintenance mode but reports no UUID: " + answer.Problem
	case answer.Mode == talos.ModeMaintenance:
		return "the machine is in maintenance mode but reports an invalid UUID"
	case answer.Port == PortClosed:
		return "cannot connect to the Talos API port"
	case answer.Port == PortTimedOut:
		return "the connection to the Talos API port timed out twice; try a longer --timeout"
	case answer.Problem == "":
		return "the host is not a Talos machine in maintenance mode"
	case answer.ClientCertificateRequired:
		return "the machine is already configured"
	}
	return "no machine in maintenance mode found: " + cmp.Or(answer.DialProblem, answer.Problem)
}
