//go:build !unit

package reconcile

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc/codes"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/support/decidetest"
	"ichor.maesh.dev/test/talossim"
)

// restoreLab is a cluster with a bucket, whose agents restore.
type restoreLab struct {
	*lab
	// bucket is the vault as somebody with the bundle sees it.
	bucket *backup.Destination
	// nodeName is the Node that agents run on; empty: they run elsewhere.
	nodeName string
	// generations counts what was written into etcd, agents those that ran.
	generations, agents int
	// patient: a restore may take as long as it likes, since a test turns the clock as often as it has to.
	patient bool
	// era counts restores: an etcd of one may be there again after the next.
	era atomic.Int64
}

// newRestoreLab adds backups and brings the cluster up.
func newRestoreLab(inner *lab) *restoreLab {
	l := &restoreLab{lab: inner}
	l.withBackups(l.t, fmt.Sprintf("  schedule: %q\n", inHalfADay()))
	l.bucket = l.destination()
	l.t.Cleanup(l.promisesKept)
	if l.model == nil { // The model checks this at every tick.
		l.watchEtcds()
	}
	l.agent(func(r Report) bool {
		return allReady(r) && readout.Of(backupIn(r, "hourly").Ready).Reason == "Succeeded"
	})
	return l
}

func (l *restoreLab) config(writer string) Config {
	config := l.lab.config(writer)
	if l.model == nil {
		config.Timing.Patience = 10 * time.Second
	}
	if l.patient {
		config.RecoveryTiming.Recover, config.RecoveryTiming.All = 20*time.Hour, 20*time.Hour
	}
	config.RecoverFlags = "--state " + l.store.Location()
	config.NodeName = l.nodeName
	return config
}

// later turns the clock by a little: two snapshots of one second would have one name.
func (l *restoreLab) later() { l.turn(2 * time.Second) }

// agent runs one until stop says so.
func (l *restoreLab) agent(stop func(Report) bool) Report {
	l.t.Helper()
	l.agents++
	return l.run(l.config(fmt.Sprintf("agent-%d", l.agents)), stop)
}

// etcd makes a client of one machine's etcd.
func (l *restoreLab) etcd(name string, use func(ctx context.Context, client *clientv3.Client)) {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), ample)
	defer cancel()
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{"http://" + l.farm.Node(name).Address() + ":2379"}, Logger: zap.NewNop()})
	require.NoError(l.t, err)
	defer func() { _ = client.Close() }()
	use(ctx, client)
}

// someEtcd is a control plane that is on.
func (l *restoreLab) someEtcd() string {
	for _, name := range l.controlPlanes() {
		if l.farm.Node(name).Powered() {
			return name
		}
	}
	l.t.Fatal("all control planes are off")
	return ""
}

// testKeys are below registryData, where no component of Kubernetes looks.
const registryData = "/registry/of-the-test/"

// write writes a new generation of keys: most get its value, some go, some come.
func (l *restoreLab) write() {
	l.t.Helper()
	l.generations++
	keys := map[string]string{fmt.Sprint(registryData, "only-", l.generations): "x"}
	for n := range 40 {
		if (n+l.generations)%7 != 0 {
			keys[fmt.Sprint(registryData, "k-", n)] = fmt.Sprint("generation ", l.generations)
		}
	}
	if node, modelled := l.farm.Node(l.someEtcd()).(modelNode); modelled {
		node.locked(func() { node.m.Etcd.Write(keys) })
		return
	}
	l.etcd(l.someEtcd(), func(ctx context.Context, client *clientv3.Client) {
		_, err := client.Delete(ctx, registryData, clientv3.WithPrefix())
		require.NoError(l.t, err)
		for key, value := range keys {
			_, err := client.Put(ctx, key, value)
			require.NoError(l.t, err)
		}
	})
}

// held is what a control plane's etcd holds of the tests' keys.
func (l *restoreLab) held(name string) map[string]string {
	l.t.Helper()
	if l.model != nil {
		l.model.Lock()
		defer l.model.Unlock()
		held, err := l.model.Machine(name).Etcd.Read(registryData)
		require.NoError(l.t, err)
		return held
	}
	held := map[string]string{}
	l.etcd(name, func(ctx context.Context, client *clientv3.Client) {
		resp, err := client.Get(ctx, registryData, clientv3.WithPrefix())
		require.NoError(l.t, err)
		for _, kv := range resp.Kvs {
			held[string(kv.Key)] = string(kv.Value)
		}
	})
	return held
}

// kept is a snapshot, and what etcd held then.
type kept struct {
	snapshot backup.Snapshot
	held     map[string]string
}

// moment writes, takes a snapshot, and writes what is to be lost again.
func (l *restoreLab) moment() kept {
	l.t.Helper()
	l.write()
	m := kept{held: l.held(l.someEtcd())}
	m.snapshot = l.snapshot()
	l.write()
	return m
}

// snapshot asks for a snapshot and gives it.
func (l *restoreLab) snapshot() backup.Snapshot {
	l.t.Helper()
	l.later()
	defer l.later()
	name := fmt.Sprintf("snapshot-%d", l.generations)
	l.push(name, "ichor-operation@prod", "  kind: etcd-backup\n  etcdBackup:\n    backupRef:\n      name: hourly\n")
	report := l.agent(stands(name))
	require.True(l.t, inPhase(name, clusterstate.OperationCompleted)(report), "%v", report.Problems())
	return l.contents().Snapshots[0]
}

func (l *restoreLab) contents() backup.Contents {
	l.t.Helper()
	contents, err := l.bucket.Contents(l.t.Context())
	require.NoError(l.t, err)
	return contents
}

// stands waits until an operation is complete, or waits for a person.
func stands(name string) func(Report) bool {
	return func(r Report) bool {
		return inPhase(name, clusterstate.OperationCompleted)(r) || inPhase(name, clusterstate.OperationPaused)(r)
	}
}

// whole waits until an operation is complete and the cluster Ready, or until it waits for a person.
func whole(name string) func(Report) bool {
	return func(r Report) bool {
		return inPhase(name, clusterstate.OperationCompleted)(r) && allReady(r) || inPhase(name, clusterstate.OperationPaused)(r)
	}
}

// accepting is the line with which pods' local data is given up.
const accepting = "    localDataLoss: accepted\n"

// restores pushes an operation that restores a moment on all control planes but those that are gone for good.
func (l *restoreLab) restores(name string, m kept, more string, without ...string) {
	l.era.Add(1)
	body := fmt.Sprintf("  kind: etcd-restore\n  etcdRestore:\n    backupRef:\n      name: hourly\n    snapshot:\n      name: %s\n      sha256: %s\n    confirm: prod\n    controlPlanes:\n",
		m.snapshot.Name, m.snapshot.SHA256)
	gone := ""
	for _, cp := range l.controlPlanes() {
		line := fmt.Sprintf("      %s: %s\n", cp, l.uuid(cp))
		if slices.Contains(without, cp) {
			gone += line
		} else {
			body += line
		}
	}
	if gone != "" {
		body += "    without:\n" + gone
	}
	l.pushCreated(l.clock.Now(), name, "ichor-override@prod", body+more)
}

// operation is one as a report shows it.
func (l *restoreLab) operation(report Report, name string) *clusterstate.OperationState {
	l.t.Helper()
	require.NotEmpty(l.t, report.Clusters)
	op := decidetest.OperationNamed(report.Clusters[0].State, name)
	require.NotNil(l.t, op, "%s: %v", name, report.Problems())
	return op
}

// paused runs an agent until an operation is paused, and gives it.
func (l *restoreLab) paused(name string) *clusterstate.OperationState {
	l.t.Helper()
	op := l.operation(l.agent(stands(name)), name)
	require.Equal(l.t, clusterstate.OperationPaused, op.Phase, "%s: %s", op.Step, display.Text(op.Message))
	return op
}

// cancel ends a paused operation.
func (l *restoreLab) cancelled(op *clusterstate.OperationState) {
	l.t.Helper()
	l.push("cancel-"+op.Name, "ichor-override@prod", fmt.Sprintf("  kind: cancel\n  cancel:\n    operation: %s\n    digest: %s\n", op.Name, op.Digest))
	report := l.agent(func(r Report) bool { return over(r, op.Name) })
	require.Equal(l.t, clusterstate.OperationCancelled, l.operation(report, op.Name).Phase)
}

// cameBack wants a restore to be complete, and in one etcd of these control planes what was there at the moment, key by key.
func (l *restoreLab) cameBack(report Report, name string, m kept, members ...string) {
	l.t.Helper()
	op := l.operation(report, name)
	require.Equal(l.t, clusterstate.OperationCompleted, op.Phase, "%s %s %s", op.Step, display.Text(op.Message), display.Text(op.Failure))
	require.Nil(l.t, report.Clusters[0].State.Lock)
	if len(members) == 0 {
		members = l.controlPlanes()
	}
	l.oneEtcdOf(members...)
	for _, member := range members {
		require.Equal(l.t, m.held, l.held(member), member)
	}
	marker := l.marker()
	require.Equal(l.t, recovery.PhaseDone, marker.Phase)
	require.Equal(l.t, op.Digest, marker.Operation)
}

// marker is the restore's, as it stands.
func (l *restoreLab) marker() *recovery.Marker {
	l.t.Helper()
	marker, err := l.readMarker(context.Background())
	require.NoError(l.t, err)
	return marker
}

// readMarker is marker for goroutines that may not end the test. The destination that it reads is open for as long as the lab is.
func (l *restoreLab) readMarker(ctx context.Context) (*recovery.Marker, error) {
	content, err := l.bucket.Marker().Read(ctx)
	if err != nil {
		return nil, err
	}
	if content == nil {
		return nil, errors.New("there is no marker")
	}
	return recovery.DecodeMarker(content)
}

// tally counts calls, so that one restore's can be told from an earlier one's.
func (l *restoreLab) tally(methods ...string) (since func() map[string]map[string]int) {
	count := func() map[string]map[string]int {
		counts := map[string]map[string]int{}
		for _, method := range methods {
			counts[method] = l.accepted(method)
		}
		return counts
	}
	before := count()
	return func() map[string]map[string]int {
		now := count()
		for method, machines := range now {
			for machine, n := range before[method] {
				if machines[machine] -= n; machines[machine] == 0 {
					delete(machines, machine)
				}
			}
		}
		return now
	}
}

// watchEtcds fails the test as soon as two etcds have answered that lived at one time: a cluster is one etcd, also while it is restored.
func (l *restoreLab) watchEtcds() {
	ctx, cancel := context.WithCancel(context.Background())
	done, t, names := make(chan struct{}), l.t, l.controlPlanes()
	go func() {
		defer close(done)
		if broken := l.twoEtcds(ctx, names); broken != "" {
			t.Errorf("a promise is broken: %s", broken)
		}
	}()
	t.Cleanup(func() { cancel(); <-done })
}

// alive is when an etcd answered for certain: at the latest by first, and still after last.
type alive struct{ first, last time.Time }

func (l *restoreLab) twoEtcds(ctx context.Context, names []string) string {
	clients := map[string]*clientv3.Client{}
	for _, name := range names {
		client, err := clientv3.New(clientv3.Config{Endpoints: []string{"http://" + l.farm.Node(name).Address() + ":2379"}, Logger: zap.NewNop()})
		if err != nil {
			return err.Error()
		}
		defer func() { _ = client.Close() }()
		clients[name] = client
	}
	seen, era := map[uint64]alive{}, int64(0)
	for {
		if now := l.era.Load(); now != era {
			era = now
			newest := time.Time{}
			for _, was := range seen {
				if was.last.After(newest) {
					newest = was.last
				}
			}
			maps.DeleteFunc(seen, func(_ uint64, was alive) bool { return was.last.Before(newest) })
		}
		for _, name := range slices.Sorted(maps.Keys(clients)) {
			began := time.Now()
			reading, cancel := context.WithTimeout(ctx, time.Second)
			resp, err := clients[name].Get(reading, "health") // only what has a quorum answers
			cancel()
			if err != nil {
				continue
			}
			now := seen[resp.Header.ClusterId]
			if ended := time.Now(); now.first.IsZero() || ended.Before(now.first) {
				now.first = ended
			}
			now.last = began
			seen[resp.Header.ClusterId] = now
			for other, was := range seen {
				if other != resp.Header.ClusterId && was.first.Before(now.last) && now.first.Before(was.last) {
					return fmt.Sprintf("two etcds lived at one time: %x from %s to %s and %x from %s to %s", other, was.first, was.last, resp.Header.ClusterId, now.first, now.last)
				}
			}
		}
		select {
		case <-ctx.Done():
			return ""
		case <-time.After(500 * time.Millisecond):
		}
	}
}

// mutations are the calls of a restore.
func mutations() []string {
	return []string{"Reset", "EtcdLeaveCluster", "EtcdRecover", "Bootstrap", "Reboot", "EtcdRemoveMemberByID", "ApplyConfiguration", "Shutdown"}
}

// hooked runs an agent that calls hook at each of its points, on the agent's own goroutines: what a hook can't do ends the agent, and then the test.
func (l *restoreLab) hooked(hook func(point string) error, stop func(Report) bool) Report {
	l.t.Helper()
	l.agents++
	p, failed := newTap(nil), make(chan error, 1)
	p.Hook = func(point string) {
		if err := hook(point); err != nil {
			select {
			case failed <- fmt.Errorf("%s: %w", point, err):
			default: // the first one is told
			}
		}
	}
	report := l.run(tapped(l.config(fmt.Sprintf("agent-%d", l.agents)), p), func(r Report) bool { return len(failed) > 0 || stop(r) })
	select {
	case err := <-failed:
		require.NoError(l.t, err)
	default:
	}
	return report
}

// at is a hook that does something the first time a point is met.
func at(point string, do func() error) func(string) error {
	var once sync.Once
	return func(met string) (err error) {
		if strings.HasPrefix(met, point) {
			once.Do(func() { err = do() })
		}
		return err
	}
}

// killed runs an agent that dies at a point.
func (l *restoreLab) killed(point string) {
	l.t.Helper()
	l.killedWhile(point, func(Report) bool { return false })
}

// killedWhile is killed with a look at each report meanwhile.
func (l *restoreLab) killedWhile(point string, look func(Report) bool) {
	l.t.Helper()
	l.agents++
	dead, _ := l.runUntilKilled(l.config(fmt.Sprintf("agent-%d", l.agents)), look, func(at string) bool { return strings.HasPrefix(at, point) })
	require.True(l.t, dead, "%s was not met", point)
}

// turning turns the clocks, once, when an operation says something.
func (l *restoreLab) turning(name, says string, by time.Duration, stop func(Report) bool) func(Report) bool {
	turned := false
	return func(r Report) bool {
		for _, c := range r.Clusters {
			if op := decidetest.OperationNamed(c.State, name); op != nil && !turned && strings.Contains(display.Text(op.Message), says) {
				turned = true
				l.turn(by)
			}
		}
		return stop(r)
	}
}

// resumed is whole for a restore that was paused: that pause is not one to stop at.
func resumed(before *clusterstate.OperationState) func(Report) bool {
	return func(r Report) bool {
		for _, c := range r.Clusters {
			if op := decidetest.OperationNamed(c.State, before.Name); op != nil && op.Phase == clusterstate.OperationPaused {
				return op.Pause > before.Pause
			}
		}
		return inPhase(before.Name, clusterstate.OperationCompleted)(r) && allReady(r)
	}
}

// settle runs an agent until the cluster is Ready.
func (l *restoreLab) settle() {
	l.t.Helper()
	report := l.agent(allReady)
	require.True(l.t, allReady(report), "%v", report.Problems())
}

// loseData takes a control plane's power and its etcd data, and gives it its power back.
func (l *restoreLab) loseData(name string) {
	l.t.Helper()
	node := l.farm.Node(name)
	require.NoError(l.t, node.PowerOff())
	require.NoError(l.t, node.LoseEtcdData())
	node.PowerOn()
}

// quorumless waits until a control plane's etcd stops answering.
func (l *restoreLab) quorumless(name string) {
	l.await(func() bool { return l.observe(name).Etcd.Members == nil })
}

// follower is a control plane that doesn't lead.
func (l *restoreLab) follower() string {
	leads := l.leader()
	for _, name := range l.controlPlanes() {
		if name != leads {
			return name
		}
	}
	return ""
}

// met wants a hook to have done what it is there for.
func met(l *restoreLab, did <-chan struct{}) {
	l.t.Helper()
	select {
	case <-did:
	default:
		require.Fail(l.t, "the point that a hook waits for was not met")
	}
}

// startedLearner is the control plane whose member is a learner that runs; empty while there is none.
func (l *restoreLab) startedLearner() (name string) {
	for _, member := range l.observe(l.target()).Etcd.Members {
		if member.Learner {
			name = member.Name
		}
	}
	return name
}

// failed is a wipe that fails, and with it the reset: the machine reboots as it was.
func failed() talossim.Fault {
	return talossim.Fault{Method: talossim.BeforeWipe, Kind: talossim.Fail, Times: 1, Text: "the partition is busy"}
}

func refusedOnce() talossim.Fault {
	return talossim.Fault{Method: "Reset", Kind: talossim.Fail, Code: codes.Unavailable, Text: "no connection to machined", Times: 1}
}
