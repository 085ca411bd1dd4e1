package web

import (
	"crypto/tls"
	"net"
	"net/http"
	"sync"
	"time"
)

const (
	maxConnections = 512
	// connectionGrace is how long a connection may take over a request while others wait for its place.
	connectionGrace = 500 * time.Millisecond
)

// connections bounds the open connections. It closes an old one for each new one, because a health
// check would otherwise wait for as long as other clients stay.
type connections struct {
	// changed wakes the one goroutine that accepts connections.
	changed chan struct{}

	mu   sync.Mutex
	open map[net.Conn]activity
}

// activity is what a connection does, and since when.
type activity struct {
	idle  bool
	since time.Time
}

// closesBefore orders idle connections first, and then the oldest.
func (a activity) closesBefore(other activity) bool {
	if a.idle != other.idle {
		return a.idle
	}
	return a.since.Before(other.since)
}

func newConnections() *connections {
	return &connections{changed: make(chan struct{}, 1), open: map[net.Conn]activity{}}
}

// track is for [http.Server.ConnState]. The server accepts no further connection until it returns for a new one.
func (c *connections) track(conn net.Conn, state http.ConnState) {
	if state == http.StateNew {
		for wait := c.makeRoom(); wait > 0; wait = c.makeRoom() {
			select {
			case <-c.changed:
			case <-time.After(wait):
			}
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	_, known := c.open[conn]
	switch {
	case state == http.StateClosed:
		delete(c.open, conn)
	case known, state == http.StateNew:
		c.open[conn] = activity{idle: state == http.StateIdle, since: time.Now()}
	}
	select {
	case c.changed <- struct{}{}:
	default:
	}
}

// makeRoom closes a connection if there are too many. If none may be closed yet, it returns how long that takes.
func (c *connections) makeRoom() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.open) < maxConnections {
		return 0
	}
	var victim net.Conn
	for conn, doing := range c.open {
		if victim == nil || doing.closesBefore(c.open[victim]) {
			victim = conn
		}
	}
	if left := connectionGrace - time.Since(c.open[victim].since); left > 0 && !c.open[victim].idle {
		return left
	}
	delete(c.open, victim)
	if secure, ok := victim.(*tls.Conn); ok { // Closing that would wait for a client that does not read.
		victim = secure.NetConn()
	}
	_ = victim.Close()
	return 0
}
