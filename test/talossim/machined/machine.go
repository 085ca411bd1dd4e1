package machined

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/google/uuid"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	"ichor.maesh.dev/test/talossim/apid"
	"ichor.maesh.dev/test/talossim/world"
)

// Front is the machine's port 50000 as its operating system opens and closes it.
type Front interface {
	Start(ctx context.Context) error
	Stop()
	Cut()
	Answered(ctx context.Context, call *apid.Call)
}

// Config is the hardware that boots, and its surroundings. Everything is required but the marked.
type Config struct {
	// Name is the machine's name in logs.
	Name    string
	Address netip.Addr
	UUID    string
	// SecondAddress is that of a second link. It is optional.
	SecondAddress netip.Addr
	// Container is the container platform instead of metal.
	Container bool
	// HostBootID is the boot ID of the container's host; metal draws its own.
	HostBootID string
	Disks      []Disk
	Store      *Store
	World      *world.World
	Front      Front
	Journal    *apid.Journal
	// MediumVersion is the Talos version of the ISO or disk image; empty means [Version].
	MediumVersion    string
	MediumSchematic  string
	MediumPlatform   string
	GRUB, SecureBoot bool
	// PlatformAddress is set if only MediumPlatform supplies the address.
	PlatformAddress bool
	// Kexec is set if the previous boot started this one, without the firmware.
	Kexec bool
	// Faults may be nil.
	Faults *Faults
	// LooseMembership switches etcd's strict checks of member changes off.
	LooseMembership bool
	// ForeignKubernetes is an API server, and kubelets, of somebody else's.
	ForeignKubernetes bool
	Pace              Pace
	Log               *slog.Logger
}

// Disk is one of the machine's disks.
type Disk struct {
	DevPath, Model, Serial, Transport string
	Size                              uint64
	Readonly                          bool
	Partitions                        []Partition
}

// Partition is something on a disk that Talos didn't put there.
type Partition struct {
	Label, Filesystem string
	Size              uint64
}

// Outcome is how a boot ended.
type Outcome int

// The ways a boot ends.
const (
	// Lost: the power went.
	Lost Outcome = iota
	// Reboot: the machine starts again through its firmware.
	Reboot
	// Kexec: the machine starts again without its firmware.
	Kexec
	// PowerOff: the machine switched itself off.
	PowerOff
)

// kernelTime is from the kernel's start to machined's.
const kernelTime = 4 * time.Second

// answerTime is what an answer has, whatever the scale, from the front to its caller before anything that follows from the call begins.
const answerTime = 50 * time.Millisecond

// Machine is one boot of a machine.
type Machine struct {
	cfg      Config
	pace     Pace
	log      *slog.Logger
	bootID   string
	bootTime time.Time
	release  system

	ctx    context.Context // the boot
	cancel context.CancelFunc
	wg     sync.WaitGroup

	st       state.State
	events   *eventLog
	logs     logStore
	lock     *sequenceLock
	conf     *configs
	services *services
	front    *frontControl
	volumes  *volumes
	etcd     *etcdSlot
	status   *statusControl
	kube     *kubeControl
	pods     *staticPods
	kubelet  *kubelet
	vip      *virtualIP
	listener *bufconn.Listener
	server   *grpc.Server
	apply    applyState
	images   imageStore
	// installer is held while LifecycleService runs one.
	installer sync.Mutex
	// installing is set during the boot of an unattended install.
	installing atomic.Bool

	outcome chan Outcome
	fatal   sync.Once
}

// New prepares a boot.
func New(cfg Config) *Machine {
	m := &Machine{
		cfg: cfg, pace: cfg.Pace, log: cfg.Log.With("machine", cfg.Name), bootID: uuid.NewString(), bootTime: cfg.Pace.Clock.Now(),
		outcome: make(chan Outcome, 1), listener: bufconn.Listen(1 << 20),
		events: newEventLog(cfg.Pace.Clock), lock: newSequenceLock(cfg.Pace), release: bootedSystem(cfg),
		images: imageStore{disk: cfg.Store},
	}
	if cfg.Container {
		m.bootID = cfg.HostBootID
	}
	m.conf = &configs{m: m, complete: make(chan struct{})}
	m.services = &services{m: m, running: map[string]*service{}, changed: make(chan struct{})}
	m.front = &frontControl{m: m, wake: make(chan struct{}, 1)}
	m.volumes = &volumes{m: m, mounted: map[string]bool{}}
	m.etcd = &etcdSlot{}
	m.status = &statusControl{m: m, wake: make(chan struct{}, 1)}
	m.kube = &kubeControl{m: m}
	m.pods = &staticPods{m: m, runs: map[string]*podRun{}}
	m.kubelet = newKubelet(m)
	m.vip = &virtualIP{m: m}
	return m
}

// BootID is this boot's, as /proc/sys/kernel/random/boot_id shows it.
func (m *Machine) BootID() string { return m.bootID }

// Dial connects to machined's socket, which exists once machined runs.
func (m *Machine) Dial(ctx context.Context) (net.Conn, error) {
	return m.listener.DialContext(ctx)
}

// Settings is what the front is to show.
func (m *Machine) Settings() apid.Settings { return m.front.settings() }

// Run boots the machine and returns when the boot has ended. A cancelled context is a power cut: nothing is written any more.
func (m *Machine) Run(ctx context.Context) (Outcome, error) {
	m.ctx, m.cancel = context.WithCancel(ctx)
	defer m.cancel()
	st, err := newState(m.ctx)
	if err != nil {
		return Lost, err
	}
	m.st = st
	m.logBoot()
	m.publishLinks()
	// A handler that is under way may still start something: it is waited for before the rest.
	options := slices.Concat(m.callLogOptions(), m.busyOptions(), apid.ServerOptions(m.cfg.Journal, m.BootID, m.TalosVersion), m.cfg.Faults.options(m))
	m.server = grpc.NewServer(append(options, grpc.WaitForHandlers(true), grpc.NumStreamWorkers(apid.StreamWorkers))...)
	m.register(m.server)
	m.spawn(m.main)
	outcome := Lost
	select {
	case outcome = <-m.outcome:
		m.cfg.Front.Cut()
	case <-m.ctx.Done():
	}
	m.cancel()
	m.cfg.World.Network.Switch(m.cfg.Address, false)
	m.vip.gone()
	m.kube.gone()
	m.etcd.kill()
	m.server.Stop()
	_ = m.listener.Close() // in memory
	m.wg.Wait()
	if outcome != Lost {
		m.cfg.Front.Cut() // in case the front was being opened at that moment
	}
	m.cfg.World.Trustd.Serve(m.cfg.Address, nil)
	for _, component := range []string{k8s.KubeletID, k8s.APIServerID} {
		m.cfg.World.Versions.Record(world.Start{Machine: m.cfg.Name, Component: component})
	}
	return outcome, nil
}

// spawn runs something for as long as the boot lasts; Run waits for it.
func (m *Machine) spawn(f func(context.Context)) {
	m.wg.Add(1)
	go func() {
		defer m.wg.Done()
		f(m.ctx)
	}()
}

// end ends the boot. The first caller decides how.
func (m *Machine) end(o Outcome) error {
	select {
	case m.outcome <- o:
	default:
	}
	return errRebooting
}

func (m *Machine) main(ctx context.Context) {
	if m.pace.Sleep(ctx, kernelTime) != nil || m.release.Fault == world.Hangs {
		return
	}
	if m.release.Fault == world.OnlyKexec && !m.cfg.Kexec {
		return
	}
	if m.release.Fault == world.FallsBack {
		m.failed(seqInitialize, errors.New("the image has a fatal boot error"))
		return
	}
	m.cfg.World.Network.Switch(m.cfg.Address, true)
	go func() { _ = m.server.Serve(m.listener) }() // ends with Stop
	m.hardware(ctx)
	m.spawn(m.status.run)
	m.spawn(m.front.run)
	m.spawn(m.discover)
	m.spawn(m.kube.run)
	m.spawn(m.kubelet.run)
	m.spawn(m.createManifests)
	m.spawn(m.electControllerManager)
	for _, s := range []struct {
		name   string
		phases func() []phase
	}{{seqInitialize, m.initializePhases}, {seqInstall, m.installPhases}, {seqBoot, m.bootPhases}} {
		if err := m.runSequence(ctx, s.name, false, s.phases); err != nil {
			m.failed(s.name, err)
			return
		}
	}
}

// start runs a sequence in the background for a call; it holds the lock at once and acts when the call has been answered.
func (m *Machine) start(ctx context.Context, actor, name string, always bool, phases func() []phase) {
	call := apid.CallFrom(ctx)
	m.spawn(func(ctx context.Context) {
		err := m.runSequence(apid.WithCall(withActor(ctx, actor), call), name, always, func() []phase {
			m.cfg.Front.Answered(ctx, call)
			_ = m.pace.wait(ctx, answerTime) // a boot that ends meanwhile ends the phases too
			return phases()
		})
		m.failed(name, err)
	})
}

// failed is what Talos's main loop does about a sequence that ended: a fatal error reboots the machine,
// or powers it off if it was shutting down.
func (m *Machine) failed(name string, err error) {
	if err == nil || errors.Is(err, errLocked) || errors.Is(err, context.Canceled) || errors.Is(err, errRebooting) || m.ctx.Err() != nil {
		return
	}
	m.fatal.Do(func() {
		m.log.Error("a sequence failed, the machine goes down", "sequence", name, "err", err)
		if err := m.cfg.Store.fallBack(); err != nil {
			m.log.Error("cannot revert the boot entry", "err", err)
		}
		_ = m.pace.Sleep(m.ctx, 2*time.Second) // the volume cleanup
		m.cfg.Faults.halt(m.ctx, BeforeGoingDown)
		m.cfg.Front.Cut()
		_ = m.pace.Sleep(m.ctx, 10*time.Second)
		outcome := Reboot
		if name == seqShutdown {
			outcome = PowerOff
		}
		_ = m.end(outcome)
	})
}

// put publishes a resource. Errors can only come from a state that is being torn down.
func (m *Machine) put(r resource.Resource) { m.publish(r, false) }

func (m *Machine) publish(r resource.Resource, bump bool) {
	changed, err := put(m.ctx, m.st, r, bump)
	if err != nil && m.ctx.Err() == nil {
		m.log.Error("publishing a resource", "resource", r.Metadata().String(), "err", err)
	}
	if changed {
		m.status.poke()
	}
}

func (m *Machine) drop(r resource.Resource) {
	changed, err := drop(m.ctx, m.st, r)
	if err != nil && m.ctx.Err() == nil {
		m.log.Error("removing a resource", "resource", r.Metadata().String(), "err", err)
	}
	if changed {
		m.status.poke()
	}
}

func (m *Machine) String() string { return fmt.Sprintf("%s (%s)", m.cfg.Name, m.cfg.Address) }
