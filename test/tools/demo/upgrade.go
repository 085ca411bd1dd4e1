package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/client"
)

const talosBefore, talosAfter = "v1.14.9", "v1.15.0"

// firstTalos returns the version of the new cluster. The tour starts one release behind, so that it can upgrade.
func (d *demo) firstTalos() string {
	if d.opts.tour {
		return talosBefore
	}
	return talosAfter
}

// upgrade merges a version bump, follows the status, and asks each node for its version.
func (d *demo) upgrade(ctx context.Context) error {
	if err := d.pull(ctx); err != nil {
		return err
	}
	if err := d.edit("clusters/"+cluster+"/cluster.yaml", "talosVersion: "+talosBefore, "talosVersion: "+talosAfter); err != nil {
		return err
	}
	if err := d.push(ctx, "Upgrade Talos to "+talosAfter); err != nil {
		return err
	}
	last := ""
	err := waitFor(ctx, changeLimit, "the upgrade", d.alive, func(ctx context.Context) error {
		status, err := d.status(ctx)
		if err != nil || status.Reason == "Ready" && last != "" {
			return err
		}
		if step, _, _ := strings.Cut(status.Message, " ("); status.Reason == "Upgrading" && step != last {
			last = step
			d.say("%s", step)
		}
		return fmt.Errorf("%s: %s", status.Reason, status.Message)
	})
	if err != nil {
		return err
	}
	for _, n := range d.nodes {
		err := d.node(ctx, n.Address, func(ctx context.Context, c *client.Client) error {
			reply, err := c.Version(ctx)
			if err == nil && reply.Messages[0].Version.Tag != talosAfter {
				err = fmt.Errorf("%s runs Talos %s", n.Name, reply.Messages[0].Version.Tag)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	d.say("All %d nodes report Talos %s", len(d.nodes), talosAfter)
	return d.checkEtcd(ctx)
}
