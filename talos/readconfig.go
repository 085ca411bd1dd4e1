package talos

import (
	"context"
	"crypto/tls"

	"github.com/siderolabs/talos/pkg/machinery/config"
)

// ReadConfig returns a machine's active config, using the caller's credentials instead of a bundle.
// The config is nil if the machine has none.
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
	active, _, err := session.Configs(ctx)
	return active, err
}
