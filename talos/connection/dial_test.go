package connection

import (
	"bytes"
	"context"
	"io"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// soon returns a context whose deadline only ends a test that hangs.
func soon(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func TestAServerThatWaitsForTheClientToSpeakIsHeard(t *testing.T) {
	ours, theirs := net.Pipe()
	defer ours.Close()
	defer theirs.Close()
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	_, err := firstWords(ctx, ours)
	require.ErrorIs(t, err, context.Canceled)
	first, err := firstWords(soon(t), ours)
	require.NoError(t, err)
	require.Empty(t, first)
	go func() { _, _ = theirs.Write([]byte("at last")) }()
	words := make([]byte, 7)
	_, err = (&watchedConn{Conn: ours, first: first}).Read(words)
	require.NoError(t, err)
	require.Equal(t, "at last", string(words))
}

// brief is a connection whose other end says what a gRPC server says first, and is gone.
type brief struct {
	net.Conn
	words *bytes.Reader
}

func (b brief) Read(p []byte) (int, error)     { return b.words.Read(p) }
func (brief) Write(p []byte) (int, error)      { return len(p), nil }
func (brief) Close() error                     { return nil }
func (brief) RemoteAddr() net.Addr             { return &net.TCPAddr{IP: net.IPv4(10, 0, 0, 1), Port: 50000} }
func (brief) LocalAddr() net.Addr              { return &net.TCPAddr{IP: net.IPv4(10, 0, 0, 2), Port: 40000} }
func (brief) SetDeadline(time.Time) error      { return nil }
func (brief) SetReadDeadline(time.Time) error  { return nil }
func (brief) SetWriteDeadline(time.Time) error { return nil }

func TestAConnectionThatCameAndWentIsNotWaitedFor(t *testing.T) {
	settings := []byte{0, 0, 0, 4, 0, 0, 0, 0, 0} // an empty SETTINGS frame (RFC 9113, section 6.5)
	for range 500 {
		conn := &watchedConn{Conn: brief{words: bytes.NewReader(settings)}}
		channel, err := overConnection(conn)
		require.NoError(t, err)
		err = awaitReady(soon(t), channel, conn)
		require.NotErrorIs(t, err, context.DeadlineExceeded)
		if err != nil {
			require.ErrorIs(t, err, io.EOF)
		}
		require.NoError(t, channel.Close())
	}
}
