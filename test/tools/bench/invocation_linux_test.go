package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// invocation is one run of a program in a fleet's checkout.
type invocation struct {
	command
	program string
	fleet   *fleet
	round   int
	// near reaches the state without the delay, and without being counted.
	near bool
	// limit, if set, stops the program. Its memory is then the most that it needed so far.
	limit time.Duration
}

// process is an invocation that has started.
type process struct {
	invocation
	ctx     context.Context
	cancel  context.CancelFunc
	cmd     *exec.Cmd
	log     string
	others  []int
	done    chan struct{}
	sampled measured
}

func (i invocation) run(b *testing.B) measured { return i.start(b).wait(b) }

func (i invocation) start(b *testing.B) *process {
	// Git's processes can outlive the program. This one adopts them, so that their CPU time counts.
	require.NoError(b, unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0))
	p := &process{invocation: i, log: filepath.Join(b.TempDir(), "log"), others: childrenOf(os.Getpid()), done: make(chan struct{})}
	p.ctx, p.cancel = context.WithCancel(b.Context())
	if i.limit > 0 {
		time.AfterFunc(i.limit, p.cancel)
	}
	log, err := os.Create(p.log)
	require.NoError(b, err)
	defer log.Close()
	args := strings.NewReplacer("{round}", strconv.Itoa(i.round+1), "{operation}", i.fleet.operation).Replace(i.args)
	p.cmd = exec.CommandContext(p.ctx, i.program, strings.Fields(args)...)
	p.cmd.Dir, p.cmd.Env, p.cmd.Stdout, p.cmd.Stderr = i.fleet.checkout(), append(os.Environ(), i.fleet.environment()...), log, log
	if i.near {
		p.cmd.Env = append(p.cmd.Env, "ICHOR_STATE_ENDPOINT="+i.fleet.store.nearURL)
	}
	p.cmd.Cancel = func() error { return p.cmd.Process.Signal(syscall.SIGTERM) }
	p.cmd.WaitDelay = 2 * time.Second
	i.fleet.store.takeSequence()
	require.NoError(b, p.cmd.Start())
	go func() {
		p.sampled, _ = sample(p.cmd) // wait checks the exit code.
		close(p.done)
	}()
	return p
}

func (p *process) output() string {
	text, _ := os.ReadFile(p.log)
	return string(text)
}

// await polls until a condition holds, and reports false if the limit came first.
func (p *process) await(b *testing.B, holds func() bool) bool {
	for began := time.Now(); !holds(); {
		select {
		case <-p.done:
			require.Error(b, p.ctx.Err(), "%s ended: %s", p.cmd, p.output())
			return false
		case <-time.After(250 * time.Millisecond):
			require.Less(b, time.Since(began), 10*time.Minute, "%s: %s", p.cmd, p.output())
		}
	}
	return true
}

func (p *process) stop(b *testing.B) measured {
	p.cancel()
	return p.wait(b)
}

// wait must be called in the reverse order of start.
func (p *process) wait(b *testing.B) measured {
	<-p.done
	m := p.sampled
	m.requests = p.fleet.store.takeSequence()
	for _, child := range childrenOf(os.Getpid()) {
		var usage unix.Rusage
		if !slices.Contains(p.others, child) {
			_, _ = unix.Wait4(child, nil, 0, &usage)
			m.processor += time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
		}
	}
	if p.ctx.Err() == nil {
		code := p.cmd.ProcessState.ExitCode()
		require.True(b, code == 0 || code == 1 && p.says != "", "%s exited %d: %.3000s", p.cmd, code, p.output())
		require.True(b, strings.Contains(p.output(), p.says), "%s did not say %q: %.3000s", p.cmd, p.says, p.output())
	}
	return m
}
