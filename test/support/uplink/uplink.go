// Package uplink says what a machine config lets a machine reach outside its cluster, for the model and the simulator.
package uplink

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	documents "github.com/siderolabs/talos/pkg/machinery/config/config"
)

// Addresses and names with an effect.
const (
	// DeadGateway forwards nothing, and DeadNameServer and DeadTimeServer never answer.
	DeadGateway    = "10.0.1.254"
	DeadNameServer = "10.0.1.253"
	DeadTimeServer = "dead-ntp.example.com"
	// LocalTimeServer needs neither a gateway nor DNS. The name servers are local too.
	LocalTimeServer = "10.0.1.123"

	defaultTimeServer = "time.cloudflare.com"
)

// Uplink is a machine's way out of its subnet. The zero Uplink works.
type Uplink struct {
	noRoute, noDNS bool
	// servers is empty for Talos's default, and ignoresTime is set if a boot does not wait for them.
	servers     []string
	ignoresTime bool
	asksForNTS  bool
}

// Of reads a config, which may be nil.
func Of(p config.Provider) (u Uplink) {
	if p == nil {
		return u
	}
	for _, link := range p.NetworkCommonLinkConfigs() {
		u.noRoute = u.noRoute || slices.ContainsFunc(link.Routes(), func(route documents.NetworkRouteConfig) bool {
			return route.Gateway().ValueOrZero().String() == DeadGateway
		})
	}
	if resolver := p.NetworkResolverConfig(); resolver != nil {
		servers := resolver.Resolvers()
		u.noDNS = len(servers) == 1 && servers[0].Addr.String() == DeadNameServer
	}
	if clock := p.NetworkTimeSyncConfig(); clock != nil {
		u.servers, u.ignoresTime, u.asksForNTS = clock.Servers(), clock.Disabled(), clock.UseNTS()
	}
	return u
}

// Reach returns the error of a connection to a host outside the subnet, in the words of Go's net package.
func (u Uplink) Reach(host string) error {
	if _, err := netip.ParseAddr(host); err != nil && u.noDNS {
		return fmt.Errorf("dial tcp: lookup %s on 127.0.0.53:53: server misbehaving", host)
	}
	if u.noRoute {
		return errors.New("dial tcp 192.0.2.80:443: connect: no route to host")
	}
	return nil
}

// TimeServers returns the servers that Talos queries.
func (u Uplink) TimeServers() []string {
	if len(u.servers) == 0 {
		return []string{defaultTimeServer}
	}
	return u.servers
}

// UsesNTS reports whether a Talos version authenticates them.
func (u Uplink) UsesNTS(version string) bool {
	if len(u.servers) > 0 {
		return u.asksForNTS
	}
	return version >= "v1.14"
}

// QueryTime returns the error of a query to a time server.
func (u Uplink) QueryTime(server string) error {
	if server == LocalTimeServer {
		return nil
	}
	if err := u.Reach(server); err != nil {
		return err
	}
	if strings.Contains(server, DeadTimeServer) {
		return errors.New("i/o timeout")
	}
	return nil
}

// GetsTime reports whether a boot gets past its wait for the time.
func (u Uplink) GetsTime() bool {
	return u.ignoresTime || slices.ContainsFunc(u.TimeServers(), func(server string) bool { return u.QueryTime(server) == nil })
}
