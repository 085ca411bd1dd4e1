package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"k8s.io/utils/clock"

	"ichor.maesh.dev/statefile/partsums"
)

// Timeouts of what a control plane is asked.
const (
	statusTimeout = 15 * time.Second
	// idleTimeout is how long a stream may bring nothing. Talos ends no stream whose etcd hangs.
	idleTimeout = 2 * time.Minute
)

// Node is a control plane that can be asked for a snapshot.
type Node interface {
	Name() string
	// EtcdStatus returns the local member's status. It must return when ctx is done.
	EtcdStatus(ctx context.Context) (EtcdStatus, error)
	// EtcdSnapshot streams a snapshot of the member's data. Ending ctx ends the stream.
	EtcdSnapshot(ctx context.Context) (io.ReadCloser, error)
}

// Taken is a complete, encrypted snapshot that has not been uploaded. Close discards it.
type Taken struct {
	// Member is the control plane that it came from.
	Member string
	// At is when the snapshot started, by the caller's clock.
	At time.Time
	// Size is the plaintext size in bytes, including the trailer.
	Size int64
	// Revision is the etcd revision.
	Revision int64
	// SealedSize and SHA256 (hex) describe the encrypted bytes to upload.
	SealedSize int64
	SHA256     string
	// Blamed is set if a CORRUPT alarm puts the data in doubt. It may only become a pre-restore snapshot.
	Blamed bool

	file *SpoolFile
	// sums is a pointer so that Taken stays comparable.
	sums *partsums.Sums
}

// Sealed returns a reader of the encrypted snapshot. It may be called repeatedly until Close.
func (t *Taken) Sealed() *io.SectionReader { return t.sums.Attach(t.file) }

// Entry returns the snapshot's index entry, without versions.
func (t *Taken) Entry() Snapshot {
	return Snapshot{Name: ObjectName(t.At), Time: t.At.UTC().Truncate(time.Second), SHA256: t.SHA256, SealedSize: t.SealedSize, Size: t.Size,
		Revision: t.Revision, Member: t.Member}
}

// Close discards the encrypted snapshot.
func (t *Taken) Close() error { return t.file.Close() }

// MemberError reports that no control plane provided a snapshot, with a reason for each.
type MemberError struct {
	Reasons []string
	causes  []error
}

func (e *MemberError) Error() string {
	if len(e.Reasons) == 0 {
		return "cannot request a snapshot: the cluster has no approved control plane that is not being removed"
	}
	return "no etcd member provided a snapshot: " + strings.Join(e.Reasons, "; ")
}

// Unwrap returns the errors of the failed streams, such as [ErrTorn].
func (e *MemberError) Unwrap() []error { return e.causes }

// Take reads each control plane's etcd status, then tries them in turn until a complete snapshot is
// encrypted in the spool. The clock provides the start time and the idle timeout. It returns a
// [*MemberError] if all fail; other errors come from the spool or ctx. It skips a member that a
// CORRUPT alarm names.
func Take(ctx context.Context, nodes []Node, spool *Spool, passphrase Passphrase, clock clock.WithDelayedExecution) (*Taken, error) {
	order, reasons := candidates(markBlamed(askAll(ctx, nodes)), false)
	return takeFirst(ctx, order, reasons, spool, passphrase, clock)
}

// TakeReplaced is [Take] for the data that a restore is about to erase. If only a member that a
// CORRUPT alarm names provides a snapshot, it returns that one with [Taken.Blamed] set.
func TakeReplaced(ctx context.Context, nodes []Node, spool *Spool, passphrase Passphrase, clock clock.WithDelayedExecution) (*Taken, error) {
	order, reasons := candidates(markBlamed(askAll(ctx, nodes)), true)
	return takeFirst(ctx, order, reasons, spool, passphrase, clock)
}

// takeFirst returns the snapshot of the first member in order that provides one. skipped explains why others were left out.
func takeFirst(ctx context.Context, order []asked, skipped []string, spool *Spool, passphrase Passphrase, clock clock.WithDelayedExecution) (*Taken, error) {
	failed := &MemberError{Reasons: skipped}
	for _, member := range order {
		node := member.node
		taken, err := takeFrom(ctx, node, spool, passphrase, clock)
		var local *spoolError
		switch {
		case err == nil:
			taken.Blamed = member.blamed
			return taken, nil
		case ctx.Err() != nil:
			return nil, fmt.Errorf("taking a snapshot of %s: %w", node.Name(), ctx.Err())
		case errors.As(err, &local):
			return nil, err
		}
		failed.Reasons = append(failed.Reasons, fmt.Sprintf("%s: %v", node.Name(), err))
		failed.causes = append(failed.causes, err)
	}
	return nil, failed
}

func askAll(ctx context.Context, nodes []Node) []asked {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	all := make([]asked, len(nodes))
	var group sync.WaitGroup
	for n, node := range nodes {
		group.Go(func() {
			status, err := node.EtcdStatus(ctx)
			all[n] = asked{node: node, status: status, err: err}
		})
	}
	group.Wait()
	return all
}

// spoolError is an error of this machine's own disk: another member would meet it too.
type spoolError struct{ err error }

func (e *spoolError) Error() string { return e.err.Error() }
func (e *spoolError) Unwrap() error { return e.err }

func takeFrom(ctx context.Context, node Node, spool *Spool, passphrase Passphrase, clock clock.WithDelayedExecution) (_ *Taken, err error) {
	file, err := spool.File()
	if err != nil {
		return nil, &spoolError{err}
	}
	defer func() {
		if err != nil {
			_ = file.Close() // what it holds is worth nothing
		}
	}()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	taken := &Taken{Member: node.Name(), At: clock.Now(), file: file}
	// The watch begins with the call: a node whose etcd hangs may never answer at all.
	idle := clock.AfterFunc(idleTimeout, func() {
		cancel(fmt.Errorf("its stream stalled for %s", idleTimeout))
	})
	defer idle.Stop()
	caused := func(err error) error {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		return err
	}
	stream, err := node.EtcdSnapshot(ctx)
	if err != nil {
		return nil, caused(err)
	}
	defer func() { _ = stream.Close() }()
	hasher := partsums.NewHasher(partsums.PartSize)
	besideSealed := beside(hasher)
	defer besideSealed.wait()
	sealing, err := Seal(io.MultiWriter(file, besideSealed), passphrase)
	if err != nil {
		return nil, &spoolError{onDisk(err)}
	}
	whole, revisions := newTrailer(), newRevisionReader()
	besidePlain := beside(io.MultiWriter(whole, revisions))
	defer besidePlain.wait()
	if err := copyStream(besidePlain, sealing, &watchdog{reader: stream, timer: idle}, spool.room); err != nil {
		if _, ok := errors.AsType[*spoolError](err); ok {
			return nil, err
		}
		return nil, caused(err)
	}
	besidePlain.wait()
	if err := whole.check(); err != nil {
		return nil, err
	}
	if taken.Revision, err = revisions.revision(); err != nil {
		return nil, err
	}
	if err := sealing.Close(); err != nil {
		return nil, &spoolError{onDisk(err)}
	}
	besideSealed.wait()
	taken.sums = new(hasher.Finish())
	taken.Size, taken.SealedSize, taken.SHA256 = whole.size, taken.sums.Size, taken.sums.SHA256
	return taken, nil
}

// copyStream copies a stream, and tells the errors of reading from those of the disk.
// room is asked now and then whether there is any left.
func copyStream(check, sealing io.Writer, stream io.Reader, room func() error) error {
	buffer := make([]byte, 64<<10)
	for unasked := 0; ; {
		n, err := stream.Read(buffer)
		if unasked += n; unasked >= roomEvery {
			unasked = 0
			if err := room(); err != nil {
				return &spoolError{err}
			}
		}
		if n > 0 {
			_, _ = check.Write(buffer[:n]) // never fails
			if _, err := sealing.Write(buffer[:n]); err != nil {
				return &spoolError{onDisk(err)}
			}
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("its stream was interrupted: %w", err)
		}
	}
}

// room says that a snapshot on its way has left too little of the disk free.
func (s *Spool) room() error {
	free, err := s.Free()
	if err == nil && free < keptFree {
		err = fmt.Errorf("spool: aborted the snapshot because only %d MiB of disk is free and %d MiB is reserved; "+
			"free up space in the spool directory, or use another disk with --spool", free>>20, keptFree>>20)
	}
	return err
}

func onDisk(err error) error {
	return fmt.Errorf("spool: writing the encrypted snapshot to disk: %w; free up space in the spool directory", err)
}

// watchdog puts a timer off with each read that brings something.
type watchdog struct {
	reader io.Reader
	timer  clock.Timer
}

func (w *watchdog) Read(p []byte) (int, error) {
	n, err := w.reader.Read(p)
	if n > 0 {
		w.timer.Reset(idleTimeout)
	}
	return n, err
}
