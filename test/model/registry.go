package model

import (
	"context"
	"errors"
	"strings"
	"time"

	"ichor.maesh.dev/talos"
)

// registryLatency is the time that a registry takes to issue a token, and to say that it lacks a tag.
const registryLatency = 500 * time.Millisecond

// ReachRegistry returns the error of the machine's connection to the registry of an image.
func (m *Machine) ReachRegistry(image string) error {
	host, _, _ := strings.Cut(image, "/")
	switch {
	case m.Cluster.RegistryDown:
		return errors.New("dial tcp " + host + ":443: connect: connection refused")
	case m.Active == nil:
		return nil
	case m.Active.cannotPull(host):
		return errors.New(DeadMirror + ": no such host")
	}
	return m.Active.uplink.Reach(host)
}

// CheckRegistry asks the registry for a tag that it lacks.
func (c Client) CheckRegistry(ctx context.Context, target talos.Target, image string) (problem string, err error) {
	offline := false
	err = c.connect(ctx, target, "CheckRegistry", 15*time.Second, func(m *Machine) error {
		if !m.Answers() {
			return ErrNoAnswer
		}
		if !m.Active.admitsClients() {
			return talos.ErrNoConnection
		}
		offline = m.Cluster.Offline
		if failed := m.ReachRegistry(image); failsLookup(failed) {
			problem = "the lookup of the registry of its kubelet's image fails"
		} else if failed != nil {
			problem = "it cannot connect to the registry of its kubelet's image"
		}
		return nil
	})
	if err != nil || c.Cluster.scripted {
		return problem, err
	}
	if offline {
		<-ctx.Done()
		return "the registry of its kubelet's image does not answer", nil
	}
	time.Sleep(registryLatency)
	return problem, nil
}
