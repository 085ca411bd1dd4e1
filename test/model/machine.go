package model

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
)

// The stages of a machine, as Talos names them. In StageAway it is off or between two boots.
const (
	StageMaintenance = "maintenance"
	StageInstalling  = "installing"
	StageBooting     = "booting"
	StageRunning     = "running"
	StageRebooting   = "rebooting"
	StageResetting   = "resetting"
	StageStopping    = "shutting down"
	StageAway        = ""
)

// Keys of [Machine.Delays].
const (
	DelayGoingDown     = "going down"
	DelayAPIServerExit = "API server ends"
	DelayHeartbeat     = "first heartbeat"
	DelayNodeTimeout   = "node timeout"
)

// slowSteps depend on the machine's speed. The other steps are timers of Talos or Kubernetes.
var slowSteps = []string{"taking", "installing", "mount", "kubelet", "kubelet health", "booting", "join", "promotion", "away",
	DelayGoingDown, DelayHeartbeat, DelayPull, DelayServicePull, DelayInstaller}

// Machine is one Talos machine.
type Machine struct {
	// StopsBootWith is a setting that works on other machines, and has the effect of SettingStopsBoot on this one.
	StopsBootWith string

	Cluster                  *Cluster
	Name, Hostname, IP, UUID string
	Role                     schema.Role
	// SecondIP is its address on a second link, or "". It must be higher than IP, which Talos then selects by default.
	SecondIP string
	// Version and Schematic describe the installed Talos.
	Version, Schematic string
	installer
	firmware
	trust trust
	// lease is the DHCP address, once a static one has replaced it.
	lease string
	// KeyRenewals counts the maintenance certificates that were replaced without a reboot.
	KeyRenewals int
	// LoggedConfigs are the configs whose diff Talos has written to its log, unredacted.
	LoggedConfigs []string

	Powered  bool
	offSince time.Time
	Stage    string
	Boot     int
	// Boots has the start time of each boot, by boot ID.
	Boots map[string]time.Time
	// The stage started at Since. If then is set, it runs at Until.
	Since, Until time.Time
	then         func()

	// Active is the running config and Persistent the next boot's. Talos shows the latter only after
	// a config was applied in this boot.
	Active, Persistent *Config
	PersistentShown    bool
	// BeforeTry becomes active again at tryEnds.
	BeforeTry *Config
	tryEnds   time.Time
	// bootConfig is the config that this boot started with.
	bootConfig *Config

	// Etcd is the cluster whose data the machine holds, or nil.
	Etcd    *Etcd
	Member  uint64
	Learner bool
	// promoteAt is set only in the boot that joined: Talos promotes no learner after a reboot.
	promoteAt time.Time
	// Service is the state of the etcd service, or "" before it exists.
	Service, ServiceMessage string
	ServiceChanged          time.Time
	// spentKubelet is the start of a kubelet that registered with an etcd that is gone.
	spentKubelet time.Time
	// serviceLoaded is when the boot or a bootstrap registered it. afterPull continues its start.
	serviceLoaded time.Time
	afterPull     func()
	etcdProcess   etcdProcess
	// Upload is the snapshot received in this boot.
	Upload []byte

	API APIServer
	// ServesUntil is when the API server exits after the machine has left etcd.
	ServesUntil    time.Time
	KubeletStarted time.Time
	// kubeletRecovers is when a kubelet that a config has stopped works again without that config.
	kubeletRecovers time.Time
	// ExtraServices has the start times of further restartable services.
	ExtraServices map[string]time.Time
	Node          *Node
	registrations int

	// Partitioned cuts the machine off from the other machines.
	Partitioned bool
	// KubeletFiltered makes the network drop connections to the kubelet.
	KubeletFiltered bool
	// Unmet is a failing Talos readiness check that does not affect pods.
	Unmet string
	// EtcdPartition gives etcd's data a partition of its own.
	EtcdPartition bool
	// DataDamaged keeps etcd from starting, until its data is wiped.
	DataDamaged bool
	// DataUnreadable hides whether the machine holds etcd data, until it reboots.
	DataUnreadable bool
	// Misread, if set, edits each observation of the machine, as a failed read does.
	Misread func(*talos.Observation)
	// Hung is "kubelet" or "etcd" if that service runs without responding, until it restarts.
	Hung string
	// Dead keeps the machine from being powered on.
	Dead bool
	// DataDiskDead fails the declared volumes.
	DataDiskDead bool
	// InstallFailsLate makes a failing unattended install leave its partitions behind.
	InstallFailsLate bool
	// Undecryptable is set if no key opened STATE at the last boot.
	Undecryptable bool
	encrypted     map[string]*encryptedVolume
	// Leftovers are the partitions of an earlier installation on the system disk.
	Leftovers []talos.BlockDevice
	DataDisks []DataDisk
	// LostConfig is the stored config that the machine last lost, at ConfigLostAt.
	LostConfig   *Config
	ConfigLostAt time.Time
	// OnlyTimeServer, if set, is the only time server that the machine can reach.
	OnlyTimeServer string
	// syncedBoot is the last boot in which one has answered.
	syncedBoot int
	// TimeQueries counts the queries that clients have asked for.
	TimeQueries   int
	lastTimeQuery time.Time
	// unpeered is set while firewalls have kept its etcd from the other members since it booted.
	unpeered bool
	// ClockOffset shifts the kubelet's start time and heartbeats.
	ClockOffset time.Duration
	// Delays overrides the durations that [Machine.Delay] returns.
	Delays map[string]time.Duration
	faults []*Fault
	hungAt *Fault

	// DownBy is the action of the call that is taking the machine down.
	DownBy string
	// TouchedAt is when a test last interfered with the machine.
	TouchedAt time.Time
	// UserData is a config that the platform supplies after a wipe of STATE, or nil.
	UserData *Config
	// Wiped counts resets of the STATE partition, until the machine is installed again at ReinstalledAt.
	Wiped         int
	ReinstalledAt time.Time
	// HurtsWith is a setting with which only this machine loses its devices.
	HurtsWith string
	// Links, if set, are the names of its network links. The first one has its address.
	Links   []string
	manager manager
	// pluginBoot is the last boot in which its node agent started, at pluginSince.
	pluginBoot  int
	pluginSince time.Time
	// hurt is the result of Hurt at the last tick, which it has had since hurtSince.
	hurt      string
	hurtSince time.Time
}

func (m *Machine) now() time.Time { return m.Cluster.now() }

// BootID identifies the current boot. The release fixtures store this format.
func (m *Machine) BootID() string {
	id := m.Name + "-boot-" + strconv.Itoa(m.Boot)
	if m.Cluster.scripted {
		return id
	}
	return fmt.Sprintf("%08x-%s", uint32(Draw(m.Cluster.seed, "boot", m.UUID, m.Boot)), id)
}

// Fingerprint identifies the certificate shown in maintenance mode.
func (m *Machine) Fingerprint() string {
	return fmt.Sprintf("%s-print-%d", m.Name, m.Boot+1000*m.KeyRenewals)
}

// ControlPlane reports whether the machine is a control plane.
func (m *Machine) ControlPlane() bool { return m.Role == schema.RoleControlPlane }

// Answers reports whether the Talos API answers.
func (m *Machine) Answers() bool {
	return m.Powered && m.Stage != StageAway && (m.Stage != StageInstalling || m.installing != nil)
}

// Configured reports whether the machine has a config to boot with.
func (m *Machine) Configured() bool { return m.Persistent != nil }

// Up reports whether the machine's services run.
func (m *Machine) Up() bool { return m.Powered && (m.Stage == StageBooting || m.Stage == StageRunning) }

// GoingDown reports whether a reboot, reset or shutdown is in progress.
func (m *Machine) GoingDown() bool {
	return m.Stage == StageRebooting || m.Stage == StageResetting || m.Stage == StageStopping
}

// Scrapped reports whether the machine was wiped and is off.
func (m *Machine) Scrapped() bool { return (m.Wiped > 0 || m.Dead) && !m.Powered }

// Delay returns how long the named step takes in this boot.
func (m *Machine) Delay(step string, least, most time.Duration) time.Duration {
	if d, set := m.Delays[step]; set || m.Cluster.scripted {
		return d
	}
	if m.Cluster.Slowdown > 1 && slices.Contains(slowSteps, step) {
		least, most = least*time.Duration(m.Cluster.Slowdown), most*time.Duration(m.Cluster.Slowdown)
	}
	if least == most {
		return least
	}
	return least + time.Duration(Draw(m.Cluster.seed, step, m.UUID, m.Boot)%uint64(most-least))
}

// elapsed reports whether a step of fixed length has finished.
func (m *Machine) elapsed(step string, start time.Time, length time.Duration) bool {
	d := m.Delay(step, length, length)
	return d == 0 || m.now().Sub(start) >= d
}

// Enter starts a stage. If then is not nil, it runs once the duration has passed.
func (m *Machine) Enter(stage string, after time.Duration, then func()) {
	m.Stage, m.Since, m.Until, m.then = stage, m.now(), m.now().Add(after), then
}

// advance runs the timers that have expired.
func (m *Machine) advance() {
	defer m.followAddress()
	if m.Powered && m.BeforeTry != nil && !m.now().Before(m.tryEnds) {
		m.Active, m.BeforeTry = m.BeforeTry, nil
	}
	for m.Powered && m.then != nil && !m.now().Before(m.Until) {
		then := m.then
		m.then = nil
		then()
	}
}

// BootUp starts a new boot, in maintenance mode if there is no config.
func (m *Machine) BootUp() {
	m.Boot++
	boots := m.bootInstallation()
	m.Powered, m.DownBy, m.hungAt, m.DataUnreadable = true, "", nil, false
	if !boots || !m.kernelStarts() {
		m.Enter(StageAway, 0, nil)
		return
	}
	if m.Undecryptable = !m.openVolumes(m.Active); m.Undecryptable {
		m.Enter(StageAway, 0, nil) // Without a config, the Talos API does not start.
		return
	}
	m.Active, m.bootConfig, m.BeforeTry, m.PersistentShown = m.Persistent, m.Persistent, nil, false
	m.Service, m.promoteAt, m.Upload = "", time.Time{}, nil
	m.ServesUntil, m.KubeletStarted, m.Hung = time.Time{}, time.Time{}, ""
	m.kubeletRecovers = time.Time{}
	m.etcdProcess = etcdProcess{}
	m.afterPull, m.pulling, m.installing, m.log = nil, nil, nil, nil
	clear(m.ExtraServices)
	m.trust.fromTrustd, m.trust.askedWith = nil, nil
	if m.Persistent == nil {
		m.Enter(StageMaintenance, 0, nil)
		return
	}
	m.Boots[m.BootID()] = m.now()
	m.unpeered = m.refusedByPeers()
	m.takeHostname()
	m.Enter(StageBooting, 0, nil)
	m.startServices()
}

// mounted reports whether the EPHEMERAL partition is available.
func (m *Machine) mounted() bool {
	return m.Stage == StageRunning || m.Up() && m.elapsed("mount", m.Since, 3*time.Second)
}

func (m *Machine) startServices() {
	// A kubelet that runs keeps its node IP, whatever its config selects now.
	awaitsStart := m.KubeletStarted.IsZero() && m.inSubnets(m.Active.nodeSubnets)
	if awaitsStart && (m.Stage == StageRunning || m.elapsed("kubelet", m.Since, 4*time.Second)) && m.unmetCondition() == "" && m.pullLeft(m.Active.Images.Kubelet) == 0 {
		m.KubeletStarted = m.now()
	}
	switch {
	case !m.ControlPlane() || m.Service != "" || !m.mounted():
	case m.Active.Has(FlagStopsEtcd), m.DataDamaged, m.Etcd != nil && m.defaultEtcd().release < m.Etcd.Storage:
		m.SetEtcdService("Waiting", crashLoop)
	case m.Etcd != nil:
		m.prepareEtcd(func() { m.SetEtcdService("Running", "started") })
	default:
		m.prepareEtcd(nil)
	}
}

// stepBoot moves a machine towards StageRunning.
func (m *Machine) stepBoot() {
	if !m.Up() || m.Active.Has(SettingStopsBoot) || m.StopsBootWith != "" && m.Active.Has(m.StopsBootWith) || m.Cluster.imageFault(m.Image) == ImageNeverReady {
		return
	}
	if m.awaitsTPMLock() {
		return
	}
	m.startServices()
	if m.ControlPlane() {
		m.stepEtcd()
		if m.etcdHoldsBoot() {
			return
		}
	}
	if m.KubeletStarted.IsZero() && !m.inSubnets(m.Active.nodeSubnets) {
		return
	}
	if m.extensionWaits() {
		return
	}
	if m.Stage == StageBooting && m.unmetCondition() == "" && m.pullLeft(m.Active.Images.Kubelet) == 0 && m.now().Sub(m.Since) >= m.Delay("booting", 8*time.Second, 30*time.Second) {
		m.Stage, m.Since = StageRunning, m.now()
	}
}

func (m *Machine) extensionWaits() bool { return m.Cluster.imageFault(m.Image) == ImageServiceWaits }

// inhibitorTimeout is how long Talos waits for a hung kubelet to release its shutdown inhibitor.
const inhibitorTimeout = 20 * time.Minute

// GoDown runs a reboot, reset or shutdown sequence and then calls done. The API answers until the
// services have stopped.
func (m *Machine) GoDown(stage string, done func()) {
	m.pass(BeforeStopping, func() {
		takes := m.Delay(DelayGoingDown, 4*time.Second, 25*time.Second)
		if m.Hung == "kubelet" {
			takes += inhibitorTimeout
		}
		m.Enter(stage, takes, func() {
			m.pass(BeforeGoingDown, func() { m.away(done) })
		})
	})
	m.advance()
}

func (m *Machine) away(then func()) {
	m.stopInstaller()
	m.Service = ""
	m.Enter(StageAway, m.Delay("away", 10*time.Second, 70*time.Second), then)
}

// PowerOff cuts the power. An install or sequence in progress is lost.
func (m *Machine) PowerOff() {
	m.stopInstaller()
	m.Powered, m.Stage, m.then, m.Service = false, StageAway, nil, ""
	m.offSince = m.now()
}

// PowerOn starts a machine that is off.
func (m *Machine) PowerOn() {
	if !m.Powered && !m.Dead {
		m.Powered, m.DownBy = true, ""
		m.away(m.BootUp)
		m.advance()
	}
}

// PowerCycle cuts and restores the power.
func (m *Machine) PowerCycle() {
	m.PowerOff()
	m.PowerOn()
}
