package main

import (
	"cmp"
	"context"
	"errors"
	"net"
	"time"

	"ichor.maesh.dev/internal/nodeproxy"
	"ichor.maesh.dev/talos"
)

// portState is the result of a TCP connection to the Talos API port.
type portState int

const (
	portOpen portState = iota // or not checked
	portClosed
	portTimedOut
)

// probe is the result of contacting an address without credentials.
type probe struct {
	talos.Observation
	port portState
}

// shouldRetry reports whether a busy machine or network could explain the result.
func shouldRetry(answer probe) bool {
	switch {
	case answer.port != portOpen:
		return answer.port == portTimedOut
	case answer.Mode == talos.ModeMaintenance:
		return answer.UUID == ""
	case answer.Mode == talos.ModeConfigured, answer.Problem == "":
		return false
	}
	return !answer.ClientCertificateRequired
}

func retryOnce(try func() probe) probe {
	found := try()
	if shouldRetry(found) {
		found = try()
	}
	return found
}

// ask probes an address. It checks the port first to skip unused addresses quickly.
func (a *app) ask(ctx context.Context, timeout time.Duration, address string) probe {
	conn, err := nodeproxy.Dial(ctx, talos.Target{Endpoint: address}.Address(), timeout)
	var late net.Error
	switch {
	case errors.Is(err, nodeproxy.ErrProxy): // The observation says so.
		return a.observeMaintenance(ctx, address)
	case errors.As(err, &late) && late.Timeout():
		return probe{port: portTimedOut}
	case err != nil:
		return probe{port: portClosed}
	}
	_ = conn.Close()
	return a.observeMaintenance(ctx, address)
}

// observeMaintenance observes a machine without credentials.
func (a *app) observeMaintenance(ctx context.Context, address string) probe {
	client := talos.NewClient(nil, talos.ClientOptions{Clock: a.clock, ReadOnly: true})
	defer client.Close()
	return probe{Observation: client.Observe(ctx, talos.Target{Name: address, Endpoint: address})}
}

// probeFailure explains why a probe found no usable machine.
func probeFailure(answer probe) string {
	switch {
	case answer.Mode == talos.ModeMaintenance && answer.UUID == "":
		return "the machine is in maintenance mode but reports no UUID: " + answer.Problem
	case answer.Mode == talos.ModeMaintenance:
		return "the machine is in maintenance mode but reports an invalid UUID"
	case answer.port == portClosed:
		return "cannot connect to the Talos API port"
	case answer.port == portTimedOut:
		return "the connection to the Talos API port timed out twice; try a longer --timeout"
	case answer.Problem == "":
		return "the host is not a Talos machine in maintenance mode"
	case answer.ClientCertificateRequired:
		return "the machine is already configured"
	}
	return "no machine in maintenance mode found: " + cmp.Or(answer.DialProblem, answer.Problem)
}
