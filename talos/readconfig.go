package talos

import (
	"context"
	"crypto/tls"
	"errors"

	"github.com/siderolabs/talos/pkg/machinery/config"
	configres "github.com/siderolabs/talos/pkg/machinery/resources/config"

	"ichor.maesh.dev/talos/machineconfig/configparse"
)

// ReadConfig returns a machine's active config, using the caller's credentials instead of a bundle.
// The config is nil if the machine has none. The error is a [*configparse.Error] if Ichor cannot parse it.
func (c *Client) ReadConfig(ctx context.Context, target Target, credentials *tls.Config) (config.Provider, error) {
	credentials = credentials.Clone()
	credentials.ServerName = target.Host()
	session, err := c.connect(ctx, target, "the talosconfig's role", false, credentials)
	if err != nil {
		return nil, err
	}
	defer session.Close()
	ctx, cancel := context.WithTimeout(ctx, c.limits.read)
	defer cancel()
	active, err := session.config(ctx, configres.ActiveID)
	if _, unreadable := errors.AsType[*configparse.Error](err); unreadable {
		return nil, err
	}
	return active, session.failed("reading its config", err)
}
