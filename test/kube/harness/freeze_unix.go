//go:build unix

package harness

import (
	"syscall"

	"github.com/stretchr/testify/require"
)

// Freeze suspends the process. Connections are still accepted but get no response.
func (s *APIServer) Freeze() { require.NoError(s.t, s.process.cmd.Process.Signal(syscall.SIGSTOP)) }

// Thaw resumes a frozen process.
func (s *APIServer) Thaw() { require.NoError(s.t, s.process.cmd.Process.Signal(syscall.SIGCONT)) }
