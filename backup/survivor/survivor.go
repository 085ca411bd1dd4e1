// Package survivor saves the data of an etcd that has lost its quorum, and so streams no snapshot.
//
// It copies a member's database file, and appends the checksum that etcd would have added. The
// result has the format of every other snapshot. That checksum proves nothing about the file, so a
// copy counts only after a drill.
package survivor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"time"

	"k8s.io/utils/clock"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/drill"
	"ichor.maesh.dev/backup/keyspace"
)

// Database is a [backup.Node] that can read its member's database file.
type Database interface {
	// EtcdDatabase streams the file. If there is none, the error is [fs.ErrNotExist].
	EtcdDatabase(ctx context.Context) (io.ReadCloser, error)
}

// Copier holds what a copy needs.
type Copier struct {
	Spool      *backup.Spool
	Passphrase backup.Passphrase
	Clock      clock.WithDelayedExecution
	// Drill is usually [drill.Run].
	Drill func(ctx context.Context, plain io.Reader, size int64, spool *backup.Spool) (keyspace.Counts, error)
}

// Copy is an encrypted database that has passed its drill. The caller must close it.
type Copy struct {
	*backup.Taken
	// Unread names the members that could not be copied, and so may have newer data. Damaged names
	// those whose database is unusable.
	Unread, Damaged string

	drill backup.DrillResult
	blame blame
}

// Mark returns the index entry of the copy, given that of its [backup.Taken].
func (c *Copy) Mark(entry backup.Snapshot) backup.Snapshot {
	entry.Copied = true
	entry.Drill = new(c.drill)
	return entry
}

// ErrDamaged means that no member has a database that etcd can restore.
var ErrDamaged = errors.New("no intact etcd database is left")

var errIncomplete = errors.New("its database file is missing or incomplete")

// statusTimeout bounds the request for a member's status.
const statusTimeout = 15 * time.Second

// Newest copies the database of each node, and returns the intact one with the highest revision.
// Under a CORRUPT alarm, it prefers those that the alarm does not name.
func (c Copier) Newest(ctx context.Context, nodes []backup.Node) (*Copy, error) {
	var newest *Copy
	var damaged, unread []string
	for _, node := range nodes {
		copied, err := c.copyOne(ctx, node)
		switch {
		case isDamage(err):
			damaged = append(damaged, fmt.Sprintf("%s: %v", node.Name(), err))
		case err != nil:
			unread = append(unread, fmt.Sprintf("cannot copy the etcd database of %s: %v", node.Name(), err))
		default:
			newest = better(newest, copied)
		}
	}
	if newest == nil && len(unread) > 0 {
		return nil, errors.New(strings.Join(append(unread, damaged...), "; "))
	}
	if newest == nil {
		return nil, fmt.Errorf("%w (%s)", ErrDamaged, strings.Join(damaged, "; "))
	}
	if err := requireStopped(ctx, nodes); err != nil {
		_ = newest.Close()
		return nil, err
	}
	newest.Unread, newest.Damaged = strings.Join(unread, "; "), strings.Join(damaged, "; ")
	return newest, nil
}

// better returns the copy to keep, and closes the other. best may be nil.
func better(best, next *Copy) *Copy {
	if best == nil {
		return next
	}
	if outranks(next, best) {
		best, next = next, best
	}
	_ = next.Close()
	return best
}

func (c Copier) copyOne(ctx context.Context, node backup.Node) (*Copy, error) {
	taken, err := backup.Take(ctx, []backup.Node{fileSource{node}}, c.Spool, c.Passphrase, c.Clock)
	if failed, is := errors.AsType[*backup.MemberError](err); is {
		err = errors.Join(failed.Unwrap()...)
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, backup.ErrTorn) {
			err = errIncomplete
		}
	}
	if err != nil {
		return nil, err
	}
	counts, err := c.drill(ctx, taken)
	if err != nil {
		_ = taken.Close()
		return nil, fmt.Errorf("its drill failed: %w", err)
	}
	found := blameOf(ctx, node, counts.Alarms)
	taken.Blamed = found == named || found == doubtful
	result := backup.DrillResult{At: c.Clock.Now().UTC(), Passed: true, Revision: counts.Revision, Keys: counts.Keys, Resources: counts.Resources}
	return &Copy{Taken: taken, drill: result, blame: found}, nil
}

func statusOf(ctx context.Context, node backup.Node) (backup.EtcdStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	return node.EtcdStatus(ctx)
}

func (c Copier) drill(ctx context.Context, taken *backup.Taken) (keyspace.Counts, error) {
	plain, err := backup.OpenChecked(taken.Sealed(), c.Passphrase)
	if err != nil {
		return keyspace.Counts{}, err
	}
	return c.Drill(ctx, plain, taken.Size, c.Spool)
}

// isDamage reports whether err shows that a database is unusable. Other errors leave that unknown.
func isDamage(err error) bool {
	_, failed := errors.AsType[*drill.FailedError](err)
	return failed || backup.Bad(err) || errors.Is(err, errIncomplete)
}

// requireStopped fails if etcd accepts writes again, because a file that changes while it is read
// can pass a drill with pages of different ages.
func requireStopped(ctx context.Context, nodes []backup.Node) error {
	for _, node := range nodes {
		status, err := statusOf(ctx, node)
		if err == nil && status.Leader != 0 {
			return fmt.Errorf("etcd on %s has a leader again, so its database may have changed during the copy", node.Name())
		}
	}
	return ctx.Err()
}
