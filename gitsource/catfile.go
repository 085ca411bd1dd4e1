package gitsource

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"sync"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
)

// catFileIdle is how long an unused process lives. A Checkout has no Close method.
const catFileIdle = 2 * time.Second

// The modes of git cat-file.
const (
	batchHeader  = "--batch-check"
	batchContent = "--batch"
)

// catFile reads objects through long-running git cat-file processes.
type catFile struct {
	mu        sync.Mutex
	git       gitCommand
	processes map[string]*batchProcess
	idle      *time.Timer
	// long maps the first 20 bytes of SHA-256 names, which is all that a plumbing.Hash holds, to
	// the full names.
	long map[plumbing.Hash]string
}

type batchProcess struct {
	command *exec.Cmd
	kill    context.CancelFunc
	in      io.Writer
	out     *bufio.Reader
}

func newCatFile(git gitCommand) *catFile {
	return &catFile{git: git, processes: map[string]*batchProcess{}, long: map[plumbing.Hash]string{}}
}

func (c *catFile) allowFetch() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stop()
	c.git.offline = false
}

func (c *catFile) size(hash plumbing.Hash) (size int64, err error) {
	err = c.query(batchHeader, hash, func(_ string, n int64, _ io.Reader) error {
		size = n
		return nil
	})
	return size, err
}

// read returns an object after verifying its hash, which cat-file does not do.
func (c *catFile) read(hash plumbing.Hash, kind plumbing.ObjectType, limit int64) (data []byte, err error) {
	err = c.query(batchContent, hash, func(name string, size int64, content io.Reader) error {
		if size > limit {
			return &tooLargeError{size: size, limit: limit}
		}
		data = make([]byte, size+1) // A newline follows.
		if _, err := io.ReadFull(content, data); err != nil {
			return err
		}
		data = data[:size]
		switch {
		case isHash(name) && plumbing.ComputeHash(kind, data) == hash:
		case name == fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%s %d\x00%s", kind, size, data))):
			data = c.shortenNames(kind, data)
		default:
			return errors.New("its content does not match its hash")
		}
		return nil
	})
	return data, err
}

// shortenNames converts a SHA-256 tree or commit to the SHA-1 layout. It leaves malformed input
// for the decoders to reject.
func (c *catFile) shortenNames(kind plumbing.ObjectType, data []byte) (out []byte) {
	shorten := func(name []byte) []byte {
		short := plumbing.Hash(name)
		c.long[short] = hex.EncodeToString(name)
		return short[:]
	}
	for kind == plumbing.TreeObject {
		at := bytes.IndexByte(data, 0) + 1
		if at == 0 || len(data) < at+sha256.Size {
			break
		}
		out = append(append(out, data[:at]...), shorten(data[at:at+sha256.Size])...)
		data = data[at+sha256.Size:]
	}
	for kind == plumbing.CommitObject { // The tree and the parents come first.
		line, rest, _ := bytes.Cut(data, []byte("\n"))
		field, value, _ := bytes.Cut(line, []byte(" "))
		name, err := hex.AppendDecode(nil, value)
		if err != nil || len(name) != sha256.Size {
			break
		}
		out, data = fmt.Appendf(out, "%s %x\n", field, shorten(name)), rest
	}
	return append(out, data...)
}

func (c *catFile) query(mode string, hash plumbing.Hash, use func(name string, size int64, content io.Reader) error) (err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p, err := c.start(mode)
	if err != nil {
		return err
	}
	defer time.AfterFunc(userGitTimeout, p.kill).Stop()
	defer func() {
		if c.idle.Reset(catFileIdle); err != nil {
			c.stop() // Its output may be out of step.
		}
	}()
	name, found := c.long[hash]
	if !found {
		name = hash.String()
	}
	if _, err := fmt.Fprintln(p.in, name); err != nil {
		return fmt.Errorf("git cat-file: %w", err)
	}
	header, _ := p.out.ReadString('\n') // Git exits if it cannot fetch a missing object.
	var kind string
	var size int64
	if _, err := fmt.Sscan(header, &name, &kind, &size); err != nil || size < 0 {
		c.git.offline = true // Do not wait for an unreachable server once per file.
		return plumbing.ErrObjectNotFound
	}
	return use(name, size, p.out)
}

func (c *catFile) start(mode string) (*batchProcess, error) {
	if p := c.processes[mode]; p != nil {
		return p, nil
	}
	ctx, kill := context.WithCancel(context.Background())
	command := c.git.command(ctx, "cat-file", mode)
	in, inErr := command.StdinPipe()
	out, outErr := command.StdoutPipe()
	if err := errors.Join(inErr, outErr, command.Start()); err != nil {
		kill()
		return nil, fmt.Errorf("git cat-file: %w", err)
	}
	if c.idle == nil {
		c.idle = time.AfterFunc(catFileIdle, func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.stop()
		})
	}
	c.processes[mode] = &batchProcess{command, kill, in, bufio.NewReader(out)}
	return c.processes[mode], nil
}

func (c *catFile) stop() {
	for _, p := range c.processes {
		p.kill()
		_ = p.command.Wait()
	}
	clear(c.processes)
}
