package talos

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"syscall"
	"time"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/network/nodeproxy"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
)

// Readyz is the result of asking one control plane's API server for /readyz.
type Readyz struct {
	// Ready is Unknown if the server was not asked, or if Blocked is set.
	Ready fact.Fact
	// Blocked reports that the network, not the server, prevented the request.
	Blocked bool
	// Detail says why Ready is not Yes.
	Detail string
	// Version is what a ready server reports at /version, such as v1.36.2; empty if unknown.
	Version string
}

// readyzDial bounds a connection attempt. Behind a firewall, every observation takes this long.
const readyzDial = 2 * time.Second

// readyzProbe checks one API server.
type readyzProbe struct {
	address string
	tls     *tls.Config
	dial    func(ctx context.Context, network, address string) (net.Conn, error)
	// listening asks the node whether the port is open.
	listening func(context.Context) fact.Fact
}

func (l *look) readyz(ctx context.Context, active config.Provider) Readyz {
	if l.behindPublishedPort() {
		return Readyz{Blocked: true, Detail: "the container's port on " + l.target.Host() + " is not known"}
	}
	port := constants.DefaultControlPlanePort
	if active != nil && active.Cluster() != nil {
		port = active.K8sAPIServerConfig().APIPort()
	}
	return readyzProbe{
		address:   net.JoinHostPort(l.target.Host(), strconv.Itoa(port)),
		tls:       l.client.kubernetesTLS(sameIssuer),
		dial:      nodeproxy.Dialer(readyzDial),
		listening: func(ctx context.Context) fact.Fact { return l.session.listening(ctx, port) },
	}.check(ctx)
}

func (p readyzProbe) check(ctx context.Context) Readyz {
	connection, err := p.dial(ctx, "tcp", p.address)
	if err != nil {
		// A stopped server and a rejecting firewall look the same from outside.
		listening, refused := p.listening(ctx), errors.Is(err, syscall.ECONNREFUSED)
		if listening == fact.No || listening == fact.Unknown && refused {
			return Readyz{Ready: fact.No, Detail: "nothing listens on " + p.address}
		}
		if refused { // The port may have opened since the first attempt.
			connection, err = p.dial(ctx, "tcp", p.address)
		}
	}
	if err != nil {
		return Readyz{Blocked: true, Detail: "cannot connect to " + p.address}
	}
	defer connection.Close()
	return p.get(ctx, connection)
}

func (p readyzProbe) get(ctx context.Context, connection net.Conn) Readyz {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+p.address+"/readyz", nil)
	if err != nil {
		return Readyz{Ready: fact.No, Detail: err.Error()}
	}
	transport := &http.Transport{
		DialContext:     func(context.Context, string, string) (net.Conn, error) { return connection, nil },
		TLSClientConfig: p.tls,
		MaxConnsPerHost: 1,
	}
	defer transport.CloseIdleConnections()
	response, err := transport.RoundTrip(request)
	var untrusted *tls.CertificateVerificationError
	switch {
	case errors.As(err, &untrusted):
		return Readyz{Ready: fact.No, Detail: "the certificate at " + p.address + " is not valid for this cluster"}
	case err != nil:
		return Readyz{Ready: fact.No, Detail: "no response from " + p.address}
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return Readyz{Ready: fact.No, Detail: fmt.Sprintf("HTTP %d from %s", response.StatusCode, p.address)}
	}
	// Reading the body frees the connection for the next request.
	_, _ = io.Copy(io.Discard, io.LimitReader(response.Body, maxProbeBody))
	response.Body.Close()
	request = request.Clone(ctx)
	request.URL.Path = "/version"
	return Readyz{Ready: fact.Yes, Version: serverVersion(transport, request)}
}

const maxProbeBody = 4 << 10

func serverVersion(transport http.RoundTripper, request *http.Request) string {
	response, err := transport.RoundTrip(request)
	if err != nil {
		return ""
	}
	defer response.Body.Close()
	var info struct{ GitVersion string }
	if json.NewDecoder(io.LimitReader(response.Body, maxProbeBody)).Decode(&info) != nil {
		return ""
	}
	return imagename.ReleasePrefix.FindString(info.GitVersion)
}

// listening reports whether the node listens on a TCP port at an address other than loopback.
func (s *Session) listening(ctx context.Context, port int) fact.Fact {
	reply, err := s.machine.Netstat(ctx, &machineapi.NetstatRequest{
		Filter:  machineapi.NetstatRequest_LISTENING,
		Feature: &machineapi.NetstatRequest_Feature{},
		L4Proto: &machineapi.NetstatRequest_L4Proto{Tcp: true, Tcp6: true},
		Netns:   &machineapi.NetstatRequest_NetNS{Hostnetwork: true},
	})
	sockets, err := single(reply.GetMessages(), err)
	return factOf(slices.ContainsFunc(sockets.GetConnectrecord(), func(socket *machineapi.ConnectRecord) bool {
		address, err := netip.ParseAddr(socket.GetLocalip())
		return err == nil && !address.IsLoopback() && int(socket.GetLocalport()) == port
	}), err)
}
