package apid

import (
	"io"
	"net"
	"net/netip"
)

// filteringListener never answers a connection that the firewall drops, so its client times out.
type filteringListener struct {
	net.Listener
	admits func(source netip.Addr) bool
}

func (l filteringListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil || l.admits == nil || l.admits(conn.RemoteAddr().(*net.TCPAddr).AddrPort().Addr().Unmap()) {
			return conn, err
		}
		go func() {
			defer conn.Close()               //nolint:errcheck // nothing was sent
			_, _ = io.Copy(io.Discard, conn) // ends when the client gives up
		}()
	}
}
