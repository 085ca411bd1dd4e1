package model

import (
	"context"
	"fmt"
	"slices"
)

// podTrust is what runs in Kubernetes and depends on its CA. CAs are fingerprints.
type podTrust struct {
	// trusted is the only CA that the running system pods trust.
	trusted string
	// clientCAs are those in the ConfigMap extension-apiserver-authentication, and everAccepted those
	// that a snapshot of it may hold.
	clientCAs, everAccepted []string
	// etcds is the number of etcd clusters at the last step.
	etcds int
}

// stepTrust has each API server add its CAs to the ConfigMap. None removes any.
func (c *Cluster) stepTrust() {
	p := &c.pods
	if p.etcds != len(c.Etcds) {
		p.etcds, p.clientCAs = len(c.Etcds), slices.Clone(p.everAccepted)
	}
	for _, m := range c.Machines {
		if len(m.API.CAs) > 0 && m.Serves() {
			p.clientCAs, p.everAccepted = union(p.clientCAs, m.API.CAs), union(p.everAccepted, m.API.CAs)
			if p.trusted == "" {
				p.trusted = m.API.CAs[0]
			}
		}
		m.stepServingCertificate()
	}
}

func union(set, more []string) []string {
	for _, one := range more {
		if !slices.Contains(set, one) {
			set = append(set, one)
		}
	}
	return set
}

// ClientCAs returns the CAs whose certificates the controller manager, the scheduler and aggregated
// API servers accept.
func (c *Cluster) ClientCAs() []string { return slices.Clone(c.pods.clientCAs) }

// SystemPodsCutOff reports whether an API server has a certificate that the system pods refuse.
func (c *Cluster) SystemPodsCutOff() bool {
	return c.find(func(m *Machine) bool { return m.Serves() && m.API.CAs[0] != c.pods.trusted }) != nil
}

// RestartSystemPods is that of kube.Client. It fails until every controller manager publishes the CA.
func (k Kubernetes) RestartSystemPods(ctx context.Context, ca string) (older []string, err error) {
	c := k.Cluster
	err = k.around(ctx, nil, Call{Method: "RestartSystemPods", Action: "restart-pods"}, func(ctx context.Context) error {
		return k.call(ctx, "RestartSystemPods", func() error {
			if m := c.find(func(m *Machine) bool { return m.Serves() && m.API.CAs[0] != ca }); m != nil {
				return fmt.Errorf("%s publishes another CA", m.Name)
			}
			if c.RolloutStuck != "" {
				return fmt.Errorf("%s has not rolled out", c.RolloutStuck)
			}
			c.PodsRestartedFor, c.pods.trusted = union(c.PodsRestartedFor, []string{ca}), ca
			older = []string{"shop/web-0"}
			return nil
		})
	})
	return older, err
}

// PruneClientCAs is that of kube.Client.
func (k Kubernetes) PruneClientCAs(ctx context.Context, _, dropped string) error {
	c := k.Cluster
	return k.around(ctx, nil, Call{Method: "PruneClientCAs", Action: "prune-client-cas"}, func(ctx context.Context) error {
		return k.call(ctx, "PruneClientCAs", func() error {
			c.pods.clientCAs = nil
			if c.stepTrust(); slices.Contains(c.pods.clientCAs, dropped) {
				return fmt.Errorf("an API server still publishes the CA %.12s", dropped)
			}
			return nil
		})
	})
}
