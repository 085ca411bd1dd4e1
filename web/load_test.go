package web

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile"
)

func TestHealthIsAnsweredWhateverOtherConnectionsDo(t *testing.T) {
	for name, sent := range map[string]string{
		"idle":          "GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n",
		"silent":        "",
		"half a header": "GET / HTTP/1.1\r\n",
		"no body":       "GET /healthz HTTP/1.1\r\nHost: localhost\r\nContent-Length: 10\r\n\r\n",
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t, nil)
			// Without timeouts, only the server's choice frees a place.
			b.http.ReadHeaderTimeout, b.http.ReadTimeout, b.http.WriteTimeout, b.http.IdleTimeout = 0, 0, 0, 0
			b.serve()
			closed := make(chan bool, maxConnections+10)
			for range cap(closed) {
				conn, err := net.Dial("tcp", b.listener.Addr().String())
				require.NoError(t, err)
				t.Cleanup(func() { _ = conn.Close() })
				_, err = io.WriteString(conn, sent)
				require.NoError(t, err)
				go func() {
					_, _ = io.Copy(io.Discard, conn)
					closed <- true
				}()
			}
			line, _ := b.raw("GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n")
			require.Equal(t, "HTTP/1.1 200 OK", line)
			require.Eventually(t, func() bool { return len(closed) > 10 }, time.Minute, time.Millisecond, "the limit holds")
		})
	}
}

// heldAgent counts the reports that were asked for, and gives none until it is let go.
type heldAgent struct {
	Agent
	asked atomic.Int64
	let   chan struct{}
}

func (a *heldAgent) Report() reconcile.Report {
	a.asked.Add(1)
	<-a.let
	return a.Agent.Report()
}

func TestParallelRequestsTakeTurns(t *testing.T) {
	for _, path := range []string{"/", "/clusters/prod/history", "/api/v1/status", "/api/v1/agent", "/api/v1/clusters/prod", "/metrics", pathReady} {
		b := newBench(t, nil)
		synctest.Test(t, func(t *testing.T) {
			agent := &heldAgent{Agent: b.agent, let: make(chan struct{})}
			b.Attach(agent, b.store, b.sources.Load().git)
			var clients sync.WaitGroup
			var answered atomic.Int64
			for range 3 * answersAtOnce {
				clients.Go(func() {
					if b.get(path).Code == http.StatusOK {
						answered.Add(1)
					}
				})
			}
			synctest.Wait()
			building, health := agent.asked.Load(), b.get(pathLive).Code
			close(agent.let)
			clients.Wait()
			require.EqualValues(t, answersAtOnce, building, path)
			require.Equal(t, http.StatusOK, health, path)
			require.EqualValues(t, 3*answersAtOnce, answered.Load(), path)
		})
	}
}

// stalledClient reads nothing until its deadline, or until ctx ends.
type stalledClient struct {
	http.ResponseWriter
	ctx      context.Context
	deadline <-chan time.Time
}

func (c *stalledClient) SetWriteDeadline(at time.Time) error {
	c.deadline = time.After(time.Until(at))
	return nil
}

func (c *stalledClient) Write([]byte) (int, error) {
	select {
	case <-c.deadline:
	case <-c.ctx.Done():
	}
	return 0, io.ErrClosedPipe
}

func TestSlowReadersHoldBoundedMemoryAndNoTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = maxUnsent / 8
		var built atomic.Int64
		handler := inTurns(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			built.Add(1)
			_, _ = w.Write(make([]byte, size))
		}))
		for range 20 {
			go handler.ServeHTTP(&stalledClient{ResponseWriter: httptest.NewRecorder(), ctx: t.Context()}, httptest.NewRequest(http.MethodGet, "/", nil))
		}
		synctest.Wait()
		require.EqualValues(t, 8+answersAtOnce, built.Load())
		reader := httptest.NewRecorder()
		handler.ServeHTTP(reader, httptest.NewRequest(http.MethodGet, "/", nil))
		require.Equal(t, size, reader.Body.Len())
	})
}
