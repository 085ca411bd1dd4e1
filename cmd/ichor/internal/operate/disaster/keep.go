package disaster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/drill"
	"ichor.maesh.dev/backup/revision"
	"ichor.maesh.dev/backup/survivor"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/snapshots"
	"ichor.maesh.dev/internal/file/wholefile"
	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/bundles"
)

// Replaced is the etcd data that a recovery's wipes would erase. The zero value means that there is none.
type Replaced struct {
	// Entry describes the copy that is stored before the first wipe, or is nil.
	Entry *backup.Snapshot
	// Lost describes the data of which there is no copy.
	Lost string

	taken *backup.Taken
}

// Blamed reports whether a CORRUPT alarm puts the copy in doubt.
func (k Replaced) Blamed() bool { return k.taken != nil && k.taken.Blamed }

func (k Replaced) close() {
	if k.taken != nil {
		_ = k.taken.Close()
	}
}

// copyReplaced reads the etcd data of the machines that are about to be wiped into the spool.
func (r *Recovery) copyReplaced(ctx context.Context, machines []recovery.Machine, wipe []string, spool *backup.Spool) (Replaced, error) {
	machines = slices.DeleteFunc(slices.Clone(machines), func(m recovery.Machine) bool { return !slices.Contains(wipe, m.Name) })
	seen := recovery.LookAt(ctx, r.nodes, machines, nil)
	machines = slices.DeleteFunc(machines, func(m recovery.Machine) bool {
		return seen[m.Name].Mode == talos.ModeMaintenance || seen[m.Name].Etcd.Data == fact.No
	})
	if len(machines) == 0 {
		return Replaced{}, nil
	}
	r.progress("copying the etcd data that would be wiped")
	kept, err := r.snapshotOrCopy(ctx, r.members(machines), spool)
	switch {
	case err == nil:
		return kept, nil
	case ctx.Err() != nil:
		kept.close()
		return Replaced{}, ctx.Err()
	case errors.Is(err, survivor.ErrDamaged), r.AcceptNoCopy:
		kept.Lost = strings.TrimPrefix(kept.Lost+"; "+err.Error(), "; ")
		return kept, nil
	}
	kept.close()
	return Replaced{}, failure.Refuse(fmt.Errorf("nothing was changed: %w", err), "fix the cause and run the command again or, to lose that data, add --accept-no-copy")
}

// snapshotOrCopy takes a snapshot if etcd provides one, and otherwise copies the newest database. It
// returns both a copy and an error if only some members could be read.
func (r *Recovery) snapshotOrCopy(ctx context.Context, members []backup.Node, spool *backup.Spool) (Replaced, error) {
	taken, err := backup.TakeReplaced(ctx, members, spool, r.source.Owner.Passphrase, r.Clock)
	if err == nil {
		return Replaced{Entry: new(r.describe(taken)), taken: taken}, nil
	}
	if _, silent := errors.AsType[*backup.MemberError](err); !silent {
		return Replaced{}, err
	}
	copier := survivor.Copier{Spool: spool, Passphrase: r.source.Owner.Passphrase, Clock: r.Clock, Drill: drill.Run}
	copied, err := copier.Newest(ctx, members)
	if err != nil {
		return Replaced{}, err
	}
	kept := Replaced{Entry: new(copied.Mark(r.describe(copied.Taken))), Lost: copied.Damaged, taken: copied.Taken}
	if copied.Unread != "" {
		return kept, errors.New(copied.Unread)
	}
	return kept, nil
}

func (r *Recovery) members(machines []recovery.Machine) (members []backup.Node) {
	for _, m := range machines {
		members = append(members, gate.NewNodes(r.client).Member(talos.Target{Name: m.Name, Endpoint: m.Endpoint, ControlPlane: true}))
	}
	return members
}

// describe returns the index entry of a snapshot.
func (r *Recovery) describe(taken *backup.Taken) backup.Snapshot {
	entry := taken.Entry()
	entry.CAs = bundles.Authorities(r.source.Bundle).ForSnapshot()
	return entry
}

// prepareSurvivor makes the copy the snapshot that is restored.
func (r *Recovery) prepareSurvivor(ctx context.Context, kept Replaced, spool *backup.Spool, choose func(int64) (int64, error)) (*snapshots.Prepared, error) {
	fromSnapshot := "to restore the last snapshot instead, run: " + r.SnapshotCommand
	newest, noSnapshot := backup.Contents{Snapshots: r.marker.snapshots}.Find("")
	switch {
	case kept.Entry == nil && kept.Lost != "":
		return nil, failure.Refuse(fmt.Errorf("nothing was changed: %s", kept.Lost), fromSnapshot)
	case kept.Entry == nil:
		return nil, failure.Refuse(errors.New("nothing was changed: no control plane has etcd data"), fromSnapshot)
	case noSnapshot == nil && kept.Blamed():
		return nil, failure.Refuse(fmt.Errorf("nothing was changed: %s", backup.BlamedMessage(kept.Entry.Member)), fromSnapshot)
	case noSnapshot == nil && kept.Entry.Revision < newest.Revision:
		return nil, failure.Refuse(fmt.Errorf("nothing was changed: the database of %s (revision %d) is older than snapshot %s (revision %d)",
			kept.Entry.Member, kept.Entry.Revision, newest.Name, newest.Revision), fromSnapshot)
	}
	plain, err := backup.OpenChecked(kept.taken.Sealed(), r.source.Owner.Passphrase)
	if err != nil {
		return nil, err
	}
	ready, err := revision.Prepare(ctx, plain, kept.Entry.Size, spool, choose)
	if err != nil {
		return nil, err
	}
	return &snapshots.Prepared{Prepared: ready, Name: kept.Entry.Name, Digest: kept.Entry.SHA256, Listed: kept.Entry}, nil
}

// storeReplaced stores the copy beside the snapshots or, failing that, in WorkDir. A recovery that
// starts from the copy must be able to read it again, so in the second case it continues with --file.
func (r *Recovery) storeReplaced(ctx context.Context, p *Proposal) error {
	if p.Replaced.Entry == nil {
		return nil
	}
	entry := *p.Replaced.Entry
	restored := entry.SHA256 == p.Marker.Snapshot.SHA256
	entry.PreRestore = !restored || p.Replaced.Blamed()
	err := errors.New("there is no backup destination that can be written")
	if r.marker.destination != nil && !r.ReadOnly() {
		err = r.marker.destination.Store(ctx, entry, p.Replaced.taken)
	}
	if err == nil {
		r.progress(fmt.Sprintf("stored the etcd data of %s as %s", entry.Member, entry.Name))
		if entry.PreRestore {
			p.Marker.Notes = append(p.Marker.Notes, backup.ReplacedNote(entry.Name, entry.Time))
		}
		return nil
	}
	if saveErr := r.saveInWorkDir(entry.Name, p.Replaced.taken.Sealed()); saveErr != nil {
		return failure.New(fmt.Errorf("cannot keep the etcd data that would be wiped; nothing was sent to any machine: %w; %w", err, saveErr),
			"set --work to a directory with enough space")
	}
	path := filepath.Join(r.WorkDir, entry.Name)
	saved := fmt.Sprintf("saved the etcd data of %s as %s (%s)", entry.Member, path, err)
	if !restored {
		r.source.Noticef("%s; keep that file to undo the recovery with --file", saved)
		return nil
	}
	return failure.Refuse(fmt.Errorf("%s; nothing was sent to any machine yet", saved), "continue with: "+r.SnapshotCommand+" --file "+remedy.Quote(path))
}

// saveInWorkDir writes a file completely, or not at all.
func (r *Recovery) saveInWorkDir(name string, content io.Reader) error {
	if err := os.MkdirAll(r.WorkDir, 0o700); err != nil {
		return err
	}
	return wholefile.SaveStream(filepath.Join(r.WorkDir, name), 0o600, true, func(w io.Writer) error {
		_, err := io.Copy(w, content)
		return err
	})
}

// resumesSurvivor fails unless the recovery in progress is the one that --from-survivor began here.
func (r *Recovery) resumesSurvivor(found *recovery.Marker) error {
	if slices.ContainsFunc(r.marker.snapshots, func(s backup.Snapshot) bool { return s.Name == found.Snapshot.Name && s.Copied }) {
		return nil
	}
	resume := r.ResumeCommand
	saved := filepath.Join(r.WorkDir, found.Snapshot.Name)
	if _, err := os.Stat(saved); err == nil {
		resume += " --file " + remedy.Quote(saved)
	}
	return failure.Refuse(fmt.Errorf("a recovery from %s is in progress", found.Snapshot.Name), "resume with: "+resume)
}
