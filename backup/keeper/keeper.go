package keeper

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"k8s.io/utils/clock"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/drill"
	"ichor.maesh.dev/backup/keyspace"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
)

// State is the writer's handle to a cluster's state. [*statefile.Cluster] implements it.
type State interface {
	Known() (*clusterstate.State, uint64)
	Swap(ctx context.Context, change func(*clusterstate.State) error, events ...statefile.Event) error
}

// Limits bounds concurrency across the Keepers of all clusters.
type Limits struct{ takes, drills chan struct{} }

// NewLimits allows takes concurrent snapshots and one drill.
func NewLimits(takes int) *Limits {
	return &Limits{takes: make(chan struct{}, takes), drills: make(chan struct{}, 1)}
}

// Options configures a [Keeper].
type Options struct {
	State  State
	Opener Opener
	Spool  *backup.Spool
	Limits *Limits
	// Identities open the copy of the cluster's files.
	Identities func() (*sealed.Identities, error)
	// History orders the copies of the cluster's files. If it is nil, no successful copy is kept.
	History History
	// Drill restores a snapshot and counts what it holds; nil is [drill.Run].
	Drill func(ctx context.Context, plain io.Reader, size int64, spool *backup.Spool) (keyspace.Counts, error)
	// DrillLimit bounds one drill; zero is three hours. A drill also ends 30 minutes after a snapshot is due.
	DrillLimit time.Duration
	Clock      clock.WithTickerAndDelayedExecution
	Log        *slog.Logger
	Scrubber   *scrub.Scrubber
}

// Want is the input that a reconcile pass provides to a [Keeper].
type Want struct {
	Fleet   *schema.Fleet
	Backups []*schema.TalosEtcdBackup
	Owner   backup.Owner
	// Commit and Committed are the hash and time of the commit that Fleet is from.
	Commit    string
	Committed time.Time
	// Manages is set if a machine has just shown that this state manages it.
	Manages bool
	// Nodes are the control planes that may provide snapshots.
	Nodes []backup.Node
	// Excluded are those that a restore has left out. They provide only a pre-restore snapshot that names them.
	Excluded []backup.Node
	// CAs are recorded with each snapshot.
	CAs clusterstate.SnapshotCAs
	// Hold suspends backups if its Reason is set.
	Hold Verdict
	// Named maps backup and snapshot names to the accepted restore that needs the snapshot. It
	// prevents newer snapshots, notably the pre-restore one, from causing it to be pruned.
	Named map[string]map[string]string
}

// Keeper manages the backups of one cluster.
type Keeper struct {
	options Options

	mu      sync.Mutex
	want    Want
	tenders map[string]*tender
	// life is the context of the loops, and stop ends it; nil: there are none.
	life context.Context
	stop context.CancelFunc
	// running are the loops, ended ones included until they are gone.
	running sync.WaitGroup
}

// New returns a Keeper that is idle until Tend or Once is called.
func New(options Options) *Keeper {
	if options.Drill == nil {
		options.Drill = drill.Run
	}
	options.DrillLimit = cmp.Or(options.DrillLimit, drillLimit)
	return &Keeper{options: options, tenders: map[string]*tender{}}
}

// Tend updates the Keeper's input and ensures that one loop per backup runs until ctx is done or
// Stop is called. It does not block.
func (k *Keeper) Tend(ctx context.Context, want Want) {
	ended := k.update(want)
	k.mu.Lock()
	defer k.mu.Unlock()
	first := k.stop == nil
	if first {
		k.life, k.stop = context.WithCancel(ctx)
	}
	if life := k.life; first || len(ended) > 0 {
		k.running.Go(func() {
			for _, t := range ended {
				t.gone()
			}
			k.forget(life)
		})
	}
	for _, t := range k.tenders {
		if t.loop == nil {
			t.begin(k.life)
		}
		t.poke()
	}
}

// Once updates the Keeper's input, runs the work that is due for each backup concurrently, and
// waits for it.
func (k *Keeper) Once(ctx context.Context, want Want) {
	k.update(want)
	k.forget(ctx)
	k.mu.Lock()
	tenders := slices.Collect(maps.Values(k.tenders))
	k.mu.Unlock()
	var group sync.WaitGroup
	for _, t := range tenders {
		group.Go(func() { t.once(ctx) })
	}
	group.Wait()
}

// Update changes the input of the work that Once is running.
func (k *Keeper) Update(want Want) { k.update(want) }

// Stop cancels all work without waiting, for example when another process becomes the writer.
func (k *Keeper) Stop() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.stop != nil {
		k.stop()
	}
	k.stop = nil
	clear(k.tenders)
}

// Close cancels all work and waits for it to end.
func (k *Keeper) Close() {
	k.Stop()
	k.running.Wait()
}

// update makes a tender for each backup in Git, and ends those of backups that are gone.
func (k *Keeper) update(want Want) (ended []*tender) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.want = want
	wanted := map[string]bool{}
	for _, b := range want.Backups {
		name := b.Metadata.Name
		wanted[name] = true
		if k.tenders[name] == nil {
			k.tenders[name] = newTender(k, name)
		}
		k.tenders[name].set(b)
	}
	for name, t := range k.tenders {
		if !wanted[name] {
			t.end()
			ended = append(ended, t)
			delete(k.tenders, name)
		}
	}
	return ended
}

// wanted is what the last pass knew.
func (k *Keeper) wanted() Want {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.want
}

// forget drops from the state what is remembered of backups that are no longer in Git.
func (k *Keeper) forget(ctx context.Context) {
	wanted := map[string]bool{}
	for _, b := range k.wanted().Backups {
		wanted[b.Metadata.Name] = true
	}
	state, _ := k.options.State.Known()
	if state == nil {
		return
	}
	for name, m := range state.Backups {
		if wanted[name] {
			continue
		}
		message := "TalosEtcdBackup " + name + " is no longer in Git; its snapshots are kept"
		if m.Attempt != nil {
			message += "; an attempt was in progress, and its result is unknown"
		}
		err := k.options.State.Swap(ctx, func(s *clusterstate.State) error {
			delete(s.Backups, name)
			return nil
		}, statefile.Event{Action: "BackupForgotten", Message: message})
		if err != nil && ctx.Err() == nil {
			k.options.Log.Warn("cannot remove a deleted backup from the state", "backup", name, "error", err)
		}
	}
}

// same says whether two documents ask for the same.
func same(a, b *schema.TalosEtcdBackup) bool { return a != nil && reflect.DeepEqual(a.Spec, b.Spec) }
