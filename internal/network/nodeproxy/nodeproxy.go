// Package nodeproxy routes connections to a cluster's machines through a SOCKS5 proxy.
//
// The routes travel in the context: a program calls [With] once, and [Select] wherever it turns to
// a cluster. A dial that needs a selection and has none fails instead of taking another route.
// A Kubernetes client gets its route once, from [Bind].
package nodeproxy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/proxy"

	"ichor.maesh.dev/internal/helper/failure"
)

// ErrProxy matches the error of a dial that did not reach the proxy, and so says nothing about the machine.
var ErrProxy = errors.New("the node proxy is unreachable")

// Routes holds the proxy of each cluster. The empty name is that of all other clusters.
type Routes map[string]*Proxy

// Proxy is a SOCKS5 server.
type Proxy struct {
	// Address is its host and port.
	Address string
	// Witness is an optional address behind it that always accepts connections.
	Witness string
	auth    *proxy.Auth
}

// Parse reads entries of the form [CLUSTER=]socks5://[USER:PASSWORD@]HOST:PORT[?witness=HOST:PORT].
// Errors do not quote them.
func Parse(entries []string) (Routes, error) {
	routes := Routes{}
	for n, entry := range entries {
		cluster, address, named := strings.Cut(entry, "=")
		if !named || strings.Contains(cluster, "/") {
			cluster, address = "", entry
		}
		u, err := url.Parse(address)
		if err != nil || u.Scheme != "socks5" && u.Scheme != "socks5h" || u.Hostname() == "" || u.Port() == "" || strings.Trim(u.Path, "/") != "" {
			return nil, fmt.Errorf("entry %d is not of the form [CLUSTER=]socks5://HOST:PORT", n+1)
		}
		query := u.Query()
		p := &Proxy{Address: u.Host, Witness: query.Get("witness")}
		if _, _, err := net.SplitHostPort(p.Witness); len(query) > 1 || u.RawQuery != "" && err != nil {
			return nil, fmt.Errorf("entry %d may only have the option ?witness=HOST:PORT", n+1)
		}
		if u.User != nil {
			password, _ := u.User.Password()
			p.auth = &proxy.Auth{User: u.User.Username(), Password: password}
		}
		if routes[cluster] != nil {
			return nil, fmt.Errorf("entry %d is for the same clusters as an earlier one", n+1)
		}
		routes[cluster] = p
	}
	return routes, nil
}

type (
	routesKey  struct{}
	clusterKey struct{}
)

// With returns a context that has the routes.
func With(ctx context.Context, routes Routes) context.Context {
	return context.WithValue(ctx, routesKey{}, routes)
}

// Select returns a context whose dials are for a cluster.
func Select(ctx context.Context, cluster string) context.Context {
	return context.WithValue(ctx, clusterKey{}, cluster)
}

// Of returns the proxy that a context dials through, or nil.
func Of(ctx context.Context) (*Proxy, error) {
	routes, _ := ctx.Value(routesKey{}).(Routes)
	cluster, _ := ctx.Value(clusterKey{}).(string)
	if cluster == "" && (len(routes) > 1 || len(routes) == 1 && routes[""] == nil) {
		return nil, errors.New("--node-proxy depends on the cluster; set --cluster")
	}
	if p := routes[cluster]; p != nil {
		return p, nil
	}
	return routes[""], nil
}

// Check fails if an entry names a cluster that is not known. The cluster that was meant would be
// dialed directly, and its machines would look as if they were off.
func Check(ctx context.Context, known []string) error {
	routes, _ := ctx.Value(routesKey{}).(Routes)
	for _, cluster := range slices.Sorted(maps.Keys(routes)) {
		if cluster != "" && !slices.Contains(known, cluster) {
			return failure.New(fmt.Errorf("--node-proxy names the unknown cluster %q", cluster),
				"correct or remove that entry in the flag, ICHOR_NODE_PROXY or the saved config")
		}
	}
	return nil
}

// Bind makes a new Kubernetes client take the route of ctx for all of its requests, because client-go
// sends some without the caller's context. It ignores clients that open no connections.
func Bind(ctx context.Context, client any) {
	type dialer interface {
		SetDialer(func(context.Context, string) (net.Conn, error))
	}
	if c, ok := client.(dialer); ok {
		routes, _ := ctx.Value(routesKey{}).(Routes)
		cluster, _ := ctx.Value(clusterKey{}).(string)
		c.SetDialer(func(ctx context.Context, address string) (net.Conn, error) {
			return Dial(Select(With(ctx, routes), cluster), address, 0)
		})
	}
}

// URL returns the proxy's URL without a password.
func (p *Proxy) URL() string { return "socks5://" + p.Address }

// Dial makes one TCP connection, within timeout unless that is zero. A proxy resolves the name.
func Dial(ctx context.Context, address string, timeout time.Duration) (net.Conn, error) {
	p, err := Of(ctx)
	if err != nil {
		return nil, err
	}
	if p == nil {
		return (&net.Dialer{Timeout: timeout}).DialContext(ctx, "tcp", address)
	}
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	return p.dial(ctx, address)
}

// Dialer adapts [Dial] to an http.Transport.
func Dialer(timeout time.Duration) func(ctx context.Context, network, address string) (net.Conn, error) {
	return func(ctx context.Context, _, address string) (net.Conn, error) { return Dial(ctx, address, timeout) }
}

// opened hands the SOCKS client a connection that is already open.
type opened struct{ net.Conn }

// Dial implements proxy.Dialer.
func (o opened) Dial(string, string) (net.Conn, error) { return o.Conn, nil }

// DialContext implements proxy.ContextDialer.
func (o opened) DialContext(context.Context, string, string) (net.Conn, error) { return o.Conn, nil }

func (p *Proxy) dial(ctx context.Context, address string) (net.Conn, error) {
	toProxy, err := (&net.Dialer{}).DialContext(ctx, "tcp", p.Address)
	if err != nil {
		// The cause is not wrapped: a refusal by the proxy must not read as one by the machine.
		return nil, fmt.Errorf("%w at %s; start it, or correct --node-proxy", ErrProxy, p.Address)
	}
	socks, err := proxy.SOCKS5("tcp", p.Address, p.auth, opened{toProxy})
	var conn net.Conn
	if err == nil {
		conn, err = socks.(proxy.ContextDialer).DialContext(ctx, "tcp", address)
	}
	if err == nil {
		return conn, nil
	}
	_ = toProxy.Close()
	if failed, ok := errors.AsType[*net.OpError](err); ok && failed.Timeout() || ctx.Err() != nil {
		return nil, fmt.Errorf("no answer through the proxy %s: %w", p.Address, context.DeadlineExceeded)
	}
	if strings.Contains(err.Error(), "authentication") {
		return nil, fmt.Errorf("%w at %s, because it refuses the user or password; correct --node-proxy", ErrProxy, p.Address)
	}
	// ssh only closes the connection, and other proxies' replies do not tell more.
	return nil, fmt.Errorf("the proxy %s cannot connect to it", p.Address)
}

// witnessTimeout bounds the connection to a witness.
const witnessTimeout = 5 * time.Second

// Works reports whether the proxy connects to its witness. It is false without one.
func (p *Proxy) Works(ctx context.Context) bool {
	if p.Witness == "" {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, witnessTimeout)
	defer cancel()
	conn, err := p.dial(ctx, p.Witness)
	if err == nil {
		_ = conn.Close()
	}
	return err == nil
}
