package gitsource

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
)

// catFileIdle is how long an unused process lives. A Checkout has no Close method.
const catFileIdle = 2 * time.Second

// requestBatch is how many names fit into the smallest pipe, so that writing them never waits for a read.
const requestBatch = 60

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
	long  map[plumbing.Hash]string
	blobs blobCache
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
	if blob, known := c.blobs.get(hash); known {
		return int64(len(blob)), nil
	}
	err = c.query(batchHeader, []plumbing.Hash{hash}, func(o batchObject) error {
		size = o.size
		return nil
	})
	return size, err
}

// resolve returns the commit that a revision names now. Git reads the references again for each request.
func (c *catFile) resolve(revision string) (hash plumbing.Hash, err error) {
	if strings.ContainsAny(revision, "\r\n\x00") {
		return plumbing.ZeroHash, plumbing.ErrReferenceNotFound
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	p, err := c.start(batchHeader)
	if err != nil {
		return plumbing.ZeroHash, err
	}
	defer c.idle.Reset(catFileIdle)
	defer time.AfterFunc(userGitTimeout, p.kill).Stop()
	_, _ = fmt.Fprintln(p.in, revision+"^{commit}") // If this fails, so does the read.
	header, err := p.out.ReadString('\n')
	if err != nil { // Git exits for some revisions, such as @{upstream} on a branch without one.
		c.stop()
	}
	fields := strings.Fields(header)
	if len(fields) != 3 || fields[1] != "commit" || strings.HasPrefix(header, revision+"^") {
		return plumbing.ZeroHash, plumbing.ErrReferenceNotFound
	}
	return plumbing.NewHash(fields[0]), nil
}

// read returns an object after verifying its hash, which cat-file does not do.
func (c *catFile) read(hash plumbing.Hash, kind plumbing.ObjectType, limit int64) (data []byte, err error) {
	if blob, known := c.blobs.get(hash); known && kind == plumbing.BlobObject && int64(len(blob)) <= limit {
		return bytes.Clone(blob), nil
	}
	err = c.query(batchContent, []plumbing.Hash{hash}, func(o batchObject) error {
		if o.size > limit {
			return &tooLargeError{size: o.size, limit: limit}
		}
		data, err = c.content(o, kind)
		return err
	})
	return data, err
}

// prefetch reads some blobs with few requests, and keeps the small ones. It leaves every error to their reads.
func (c *catFile) prefetch(hashes []plumbing.Hash) {
	missing := slices.DeleteFunc(hashes, func(hash plumbing.Hash) bool {
		_, known := c.blobs.get(hash)
		return known
	})
	_ = c.query(batchContent, missing, func(o batchObject) error {
		if o.size > keptBlobSize {
			_, err := io.CopyN(io.Discard, o.content, o.size+1)
			return err
		}
		_, err := c.content(o, plumbing.BlobObject)
		return err
	})
}

// content reads and verifies an object.
func (c *catFile) content(o batchObject, kind plumbing.ObjectType) ([]byte, error) {
	data := make([]byte, o.size+1) // A newline follows.
	if _, err := io.ReadFull(o.content, data); err != nil {
		return nil, err
	}
	data = data[:o.size]
	switch {
	case isHash(o.name) && plumbing.ComputeHash(kind, data) == o.hash:
	case o.name == fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%s %d\x00%s", kind, o.size, data))):
		data = c.shortenNames(kind, data)
	default:
		return nil, errors.New("its content does not match its hash")
	}
	if kind == plumbing.BlobObject {
		c.blobs.keep(o.hash, data)
	}
	return data, nil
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

// batchObject is one answer of git cat-file.
type batchObject struct {
	hash plumbing.Hash
	// name is the object's full name.
	name    string
	size    int64
	content io.Reader
}

// readHeader parses "NAME TYPE SIZE", and returns false for any other answer.
func (o *batchObject) readHeader(header string) bool {
	fields := strings.Fields(header)
	if len(fields) < 3 {
		return false
	}
	size, err := strconv.ParseInt(fields[2], 10, 64)
	o.name, o.size = fields[0], size
	return err == nil && size >= 0
}

// query passes some objects to use, in order, until one is missing or use fails.
func (c *catFile) query(mode string, hashes []plumbing.Hash, use func(batchObject) error) (err error) {
	if len(hashes) == 0 {
		return nil
	}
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
	for batch := range slices.Chunk(hashes, requestBatch) {
		var request []byte
		for _, hash := range batch {
			request = append(request, cmp.Or(c.long[hash], hash.String())+"\n"...)
		}
		if _, err := p.in.Write(request); err != nil {
			return fmt.Errorf("git cat-file: %w", err)
		}
		for _, hash := range batch {
			o := batchObject{hash: hash, content: p.out}
			header, _ := p.out.ReadString('\n') // Git exits if it cannot fetch a missing object.
			if !o.readHeader(header) {
				c.git.offline = true // Do not wait for an unreachable server once per file.
				return plumbing.ErrObjectNotFound
			}
			if err := use(o); err != nil {
				return err
			}
		}
	}
	return nil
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
	c.processes[mode] = &batchProcess{command, kill, in, bufio.NewReaderSize(out, 64<<10)}
	return c.processes[mode], nil
}

func (c *catFile) stop() {
	for _, p := range c.processes {
		p.kill()
		_ = p.command.Wait()
	}
	clear(c.processes)
}
