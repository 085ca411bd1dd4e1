package model

import (
	"net/netip"

	"github.com/siderolabs/talos/pkg/machinery/constants"

	"ichor.maesh.dev/internal/testing/firewall"
)

// ClientAddress is the source of every [Client]'s connections.
const ClientAddress = "192.0.2.1"

// admitsClients reports whether the config's firewall lets a client connect to the Talos API.
func (c *Config) admitsClients() bool {
	return c == nil || firewall.Admits(c.Provider, netip.MustParseAddr(ClientAddress), constants.ApidPort)
}

// observable reports whether a client can connect, or still has a connection from earlier in this boot.
func (m *Machine) observable() bool { return m.Active.admitsClients() || m.bootConfig.admitsClients() }
