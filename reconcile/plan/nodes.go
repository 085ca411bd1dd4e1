package plan

import (
	"context"
	"fmt"
	"strings"

	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/connection"
	"ichor.maesh.dev/talos/secretbundle"
)

// TalosNodes returns [Nodes] backed by the Talos API.
func TalosNodes(client *talos.Client) Nodes { return talosNodes{client} }

type talosNodes struct{ client *talos.Client }

func (n talosNodes) Observe(ctx context.Context, target talos.Target) talos.Observation {
	return n.client.Observe(ctx, target)
}

// DryRun checks the UUID and the configs on the connection that carries the dry run.
func (n talosNodes) DryRun(ctx context.Context, target talos.Target, uuid string, config []byte, staged bool) error {
	session, err := n.client.Dial(ctx, target, secretbundle.RoleAdmin)
	if err != nil {
		return fmt.Errorf("%w (%w)", err, connection.ErrNotSent)
	}
	defer session.Close()
	found, err := session.UUID(ctx)
	switch {
	case err != nil:
		return fmt.Errorf("%w (%w)", err, connection.ErrNotSent)
	case !strings.EqualFold(found, uuid):
		return fmt.Errorf("the machine has UUID %s instead of %s: %w", found, uuid, connection.ErrNotSent)
	}
	active, persistent, err := session.ConfigDigests(ctx)
	switch {
	case err != nil:
		return fmt.Errorf("%w (%w)", err, connection.ErrNotSent)
	case persistent != active && (persistent != "" || staged): // Talos shows no stored config after a boot.
		return fmt.Errorf("it may have a staged or tried config: %w", connection.ErrNotSent)
	}
	mode := talos.ApplyTry
	if staged {
		mode = talos.ApplyStaged
	}
	return session.DryRun(ctx, talos.ApplyRequest{Config: config, Mode: mode})
}

func (n talosNodes) Manifests(ctx context.Context, target talos.Target) ([]talos.Manifest, error) {
	session, err := n.client.Dial(ctx, target, secretbundle.RoleAdmin)
	if err != nil {
		return nil, err
	}
	defer session.Close()
	return session.Manifests(ctx)
}

func (n talosNodes) Close() error { return n.client.Close() }
