// Package browser drives headless Chromium for tests, over the DevTools protocol on a pipe.
package browser

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/tier"
)

// timeout only ends a test that hangs.
const timeout = 10 * time.Minute

// connection is a DevTools connection. Messages are JSON, each followed by a zero byte.
type connection struct {
	commands *os.File
	replies  chan reply
	lastID   int

	mu sync.Mutex
	// problems are uncaught exceptions and violations of the content security policy.
	problems []string
}

type reply struct {
	ID     int
	Result json.RawMessage
	Error  *struct{ Message string }
	Method string
	Params json.RawMessage
}

// launch starts Chromium with an empty profile, until the end of the test.
func launch(t *testing.T) *connection {
	tier.Integration(t)
	program := tier.Need(t, "chromium", "chromium-browser", "google-chrome")
	// Not t.TempDir, which fails the test if a child process is still writing.
	profile, err := os.MkdirTemp("", "ichor-chromium-")
	require.NoError(t, err)
	args := []string{
		"--headless", "--remote-debugging-pipe", "--user-data-dir=" + profile, "--disable-gpu", "--disable-quic", "--no-first-run",
		"--disable-background-networking", "--disable-component-update", "--disable-sync", "--disable-extensions",
		"--disable-dev-shm-usage", "--hide-scrollbars", "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
	}
	if os.Geteuid() == 0 {
		args = append(args, "--no-sandbox") // Chromium refuses to start as root with its sandbox.
	}
	childReads, commands, err := os.Pipe()
	require.NoError(t, err)
	messages, childWrites, err := os.Pipe()
	require.NoError(t, err)
	cmd := exec.Command(program, args...)
	cmd.ExtraFiles = []*os.File{childReads, childWrites}
	require.NoError(t, cmd.Start())
	require.NoError(t, errors.Join(childReads.Close(), childWrites.Close()))
	c := &connection{commands: commands, replies: make(chan reply, 16)}
	go c.read(messages)
	t.Cleanup(func() {
		_ = commands.Close() // Chromium exits when its pipe closes.
		kill := time.AfterFunc(time.Minute, func() { _ = cmd.Process.Kill() })
		defer kill.Stop()
		_ = cmd.Wait()
		_ = messages.Close()
		_ = os.RemoveAll(profile)
	})
	return c
}

func (c *connection) read(messages *os.File) {
	defer close(c.replies)
	reader := bufio.NewReader(messages)
	for {
		data, err := reader.ReadBytes(0)
		var message reply
		if err != nil || json.Unmarshal(data[:len(data)-1], &message) != nil {
			return
		}
		var log struct{ Entry struct{ Source string } }
		_ = json.Unmarshal(message.Params, &log)
		switch {
		case message.ID != 0:
			c.replies <- message
		case message.Method == "Runtime.exceptionThrown" || log.Entry.Source == "security":
			c.mu.Lock()
			c.problems = append(c.problems, string(message.Params))
			c.mu.Unlock()
		}
	}
}

type params map[string]any

// call sends a command and decodes its result. It must not be called concurrently.
func (c *connection) call(session, method string, arguments params, result any) error {
	c.lastID++
	command := params{"id": c.lastID, "method": method, "params": arguments}
	if session != "" {
		command["sessionId"] = session
	}
	data, err := json.Marshal(command)
	if err != nil {
		return err
	}
	if _, err := c.commands.Write(append(data, 0)); err != nil {
		return err
	}
	select {
	case message, open := <-c.replies:
		switch {
		case !open:
			return fmt.Errorf("%s: Chromium exited", method)
		case message.Error != nil:
			return fmt.Errorf("%s: %s", method, message.Error.Message)
		case result == nil:
			return nil
		}
		return json.Unmarshal(message.Result, result)
	case <-time.After(timeout):
		return fmt.Errorf("%s: no reply from Chromium", method)
	}
}
