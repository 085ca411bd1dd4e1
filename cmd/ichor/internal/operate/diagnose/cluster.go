// Package diagnose reads logs, status and packets from machines. It changes nothing, and needs only
// a checkout, an age identity and the Talos API. All text that it returns is redacted and safe for
// a terminal.
package diagnose

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/network/nodeproxy"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/setup"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/secretbundle"
)

// readTimeout bounds a read that is not followed.
const readTimeout = 30 * time.Second

// Cluster gives access to the machines of one cluster.
type Cluster struct {
	// Scrubber knows the values of the bundle and of the encrypted patches.
	Scrubber *scrub.Scrubber

	fleet      *schema.Fleet
	object     *schema.TalosCluster
	identities *sealed.Identities
	bundle     *secretbundle.Bundle
	client     *talos.Client
}

// Open decrypts a cluster's secrets. It fails if a patch stays encrypted, because its values could
// not be hidden.
func Open(fleet *schema.Fleet, name string, identityFiles []string) (*Cluster, error) {
	c := &Cluster{Scrubber: scrub.New(), fleet: fleet, object: fleet.Cluster(name)}
	if c.object == nil {
		return nil, failure.New(fmt.Errorf("the fleet has no cluster %s", name), "check --fleet; 'ichor validate' reports files that cannot be read")
	}
	var err error
	if c.identities, err = setup.LoadIdentities(identityFiles); err != nil {
		return nil, err
	}
	if c.bundle, err = reconcile.OpenBundle(fleet, c.object, c.identities); err != nil {
		return nil, failure.New(err, "set --age-identity to a key that the cluster's recipients.txt lists")
	}
	if err := access.RedactAllPatches(c.Scrubber, fleet, c.object, c.identities); err != nil {
		return nil, failure.New(fmt.Errorf("%w; its values could not be hidden in the output", err), "add its --age-identity, or restore the file from Git")
	}
	c.client = talos.NewClient(c.bundle, talos.ClientOptions{Scrubber: c.Scrubber, ReadOnly: true})
	return c, nil
}

// Close closes the connections that observations keep.
func (c *Cluster) Close() error { return c.client.Close() }

// Node is a connection to a machine.
type Node struct {
	cluster *Cluster
	machine *schema.TalosMachine
	target  talos.Target
	session *talos.Session
}

// Connect reaches a machine in either mode, at its endpoint or its maintenance endpoint.
func (c *Cluster) Connect(ctx context.Context, m *schema.TalosMachine, role secretbundle.Role) (*Node, error) {
	ctx = nodeproxy.Select(ctx, c.object.Metadata.Name)
	n, err := c.connectAt(ctx, m, m.Spec.Endpoint, role)
	if other := m.Spec.MaintenanceEndpoint; err != nil && other != "" {
		if there, failed := c.connectAt(ctx, m, other, role); failed == nil {
			return there, nil
		}
	}
	return n, err
}

func (c *Cluster) connectAt(ctx context.Context, m *schema.TalosMachine, endpoint string, role secretbundle.Role) (*Node, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	target := talos.Target{Name: m.Metadata.Name, Endpoint: endpoint, ControlPlane: m.Spec.Role == schema.RoleControlPlane}
	session, err := c.client.Dial(ctx, target, role)
	if _, foreign := errors.AsType[x509.UnknownAuthorityError](err); foreign {
		// The fingerprint changes at each boot, and these reads send no secret.
		session, err = c.client.DialMaintenance(ctx, target, "")
	}
	if err != nil {
		return nil, failure.New(c.Scrubber.Error(err), "check the machine's power, network and console; its logs are available only while its Talos API responds")
	}
	if uuid, err := session.UUID(ctx); err == nil && m.Spec.UUID != "" && !talos.SameUUID(uuid, m.Spec.UUID) {
		session.Close()
		return nil, failure.New(fmt.Errorf("the machine at %s has UUID %s, but %s has %s", target.Address(), uuid, target.Name, m.Spec.UUID),
			"in "+m.Source.File+", "+reason.WrongMachineRemedy)
	}
	return &Node{cluster: c, machine: m, target: target, session: session}, nil
}

// Close closes the connection.
func (n *Node) Close() error { return n.session.Close() }

func (n *Node) observe(ctx context.Context) talos.Observation {
	return n.cluster.client.Observe(ctx, n.target)
}

// command returns a quoted 'ichor node' command for this machine.
func (n *Node) command(verb string, args ...string) string {
	text := "'ichor node " + verb + " " + n.target.Name
	for _, arg := range args {
		text += " " + arg
	}
	return text + " --cluster " + n.cluster.object.Metadata.Name + "'"
}

// notInMaintenance reports whether err means that maintenance mode does not serve a call.
func (n *Node) notInMaintenance(err error) bool {
	return n.session.Maintenance() && (status.Code(err) == codes.Unimplemented || status.Code(err) == codes.PermissionDenied)
}
