package admit

import (
	"slices"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/trial"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Reason names a rule.
type Reason int

// The rules. Each is described at its function in checks.
const (
	ManualReboots Reason = iota + 1
	Calendar
	Frozen
	SharedFiles
	Postponed
	Unlisted
	RunEnding
	GitUnread
	Queued
	OperationFirst
	RollingBack
	FailedElsewhere
	CanaryFirst
	StagedTooEarly
	TwoVoters
	RebootHold
	LastManager
	ManagerUnproved
	SignedRebootFirst
	OutOfTurn
	UnsafeConfig
	ForeignConfig
	AlarmFirst
	UpgradeFirst
	ImageRefused
	RolloutInFlight
	UpgradeInFlight
	ConfigFirst
	ReturnFirst
	VersionReverted
	EtcdUnhealthy
	Obstacle
	NotRunning
	ControlPlaneNeeded
	JoinerFailed
	Replacing
	WorkersDown
	NoAddressAtBoot
	BootEntryInDoubt
	EtcdPortClosed
	UnfitToReboot
	UnfitToInstall
	UnfitToRestart
	WorkloadsWorse
	OneAtATime
	WouldStrand
	WorkloadsUnread
	WorkloadsNotCompared
	NotProbed
	PodsStarting
)

var checks = map[Reason]func(*steps.Decision, Request) Verdict{
	ManualReboots:        checkManualReboots,
	Calendar:             checkCalendar,
	Frozen:               checkFreeze,
	SharedFiles:          checkSharedFiles,
	Postponed:            checkPostponed,
	Unlisted:             checkListed,
	RunEnding:            checkRunContinues,
	GitUnread:            checkGitRead,
	Queued:               checkQueue,
	OperationFirst:       checkOperations,
	RollingBack:          checkRollbacks,
	FailedElsewhere:      checkNoFailure,
	CanaryFirst:          checkCanary,
	StagedTooEarly:       checkStaging,
	TwoVoters:            checkTwoVoters,
	RebootHold:           checkRebootHold,
	LastManager:          checkLastManager,
	ManagerUnproved:      checkHandover,
	SignedRebootFirst:    checkSignedReboots,
	OutOfTurn:            checkTurn,
	UnsafeConfig:         checkConfigSafe,
	ForeignConfig:        checkConfigOwn,
	AlarmFirst:           checkAlarm,
	UpgradeFirst:         func(_ *steps.Decision, r Request) Verdict { return waitIf(r.Upgrade) },
	ImageRefused:         func(_ *steps.Decision, r Request) Verdict { return verdictOf(r.Refusal(), diag.None) },
	RolloutInFlight:      checkRollouts,
	UpgradeInFlight:      checkUpgrades,
	ConfigFirst:          checkConfigFirst,
	ReturnFirst:          checkReturns,
	VersionReverted:      checkVersionsDeclared,
	EtcdUnhealthy:        checkEtcd,
	Obstacle:             func(_ *steps.Decision, r Request) Verdict { return waitIf(r.Obstacle) },
	NotRunning:           checkRunning,
	ControlPlaneNeeded:   checkControlPlane,
	JoinerFailed:         checkJoiners,
	Replacing:            checkReplacement,
	WorkersDown:          checkWorkers,
	NoAddressAtBoot:      checkNextBoot,
	BootEntryInDoubt:     checkBootEntry,
	EtcdPortClosed:       checkEtcdPorts,
	UnfitToReboot:        checkReboot,
	UnfitToInstall:       checkInstall,
	UnfitToRestart:       checkRestart,
	WorkloadsWorse:       checkWorkloads,
	OneAtATime:           checkOneAtATime,
	WouldStrand:          checkStranding,
	WorkloadsUnread:      checkRead,
	WorkloadsNotCompared: checkCompared,
	NotProbed:            checkProbed,
	PodsStarting:         checkPodsStarted,
}

var (
	// startRules keep any change from starting. Upgrades have them in Postponed.
	startRules  = []Reason{Frozen, SharedFiles}
	configRules = []Reason{RollingBack, Unlisted, RunEnding, Queued, OperationFirst, Obstacle, NotRunning, WorkersDown, ControlPlaneNeeded, JoinerFailed, Replacing}
	// returnRules are those of Config that a return would still have to pass if it had the turn.
	returnRules = []Reason{RollingBack, Unlisted, RunEnding, Obstacle, NotRunning, WorkersDown, ControlPlaneNeeded, Replacing, WorkloadsWorse, WouldStrand, WorkloadsUnread}
	// clusterRules require a cluster in which nothing else happens.
	clusterRules = []Reason{GitUnread, OperationFirst, RollingBack, RolloutInFlight, EtcdUnhealthy, JoinerFailed, Queued}
	// workloadRules follow those for the cluster, because only they need further reads.
	workloadRules = []Reason{WorkloadsWorse, OneAtATime, WouldStrand, WorkloadsUnread, WorkloadsNotCompared, PodsStarting, NotProbed}
)

// StopsEveryChange reports whether the rule holds back changes of all kinds, as the user has asked.
func (r Reason) StopsEveryChange() bool { return slices.Contains(startRules, r) }

// OfWorkloads reports whether the rule belongs to the workload check.
func (r Reason) OfWorkloads() bool { return slices.Contains(workloadRules, r) }

// rulesOf lists the rules of each step, in order.
var rulesOf = map[Step][]Reason{
	Queue:            {UnsafeConfig, ForeignConfig, AlarmFirst, UpgradeFirst, Obstacle},
	Try:              slices.Concat(startRules, []Reason{LastManager, SignedRebootFirst}),
	Stage:            slices.Concat(startRules, []Reason{CanaryFirst, StagedTooEarly, TwoVoters, RebootHold, LastManager}),
	KeepStaged:       {FailedElsewhere, ManagerUnproved, UpgradeFirst, SharedFiles, StagedTooEarly, TwoVoters, CanaryFirst},
	Config:           slices.Concat(configRules, []Reason{EtcdPortClosed}, workloadRules, []Reason{OutOfTurn}),
	SendTry:          {FailedElsewhere},
	SendStaged:       {FailedElsewhere, CanaryFirst},
	Reboot:           slices.Concat([]Reason{BootEntryInDoubt, RebootHold, EtcdPortClosed, SharedFiles, ManualReboots, Calendar}, configRules, []Reason{NoAddressAtBoot, UnfitToReboot}, workloadRules, []Reason{OutOfTurn}),
	LiveReturn:       returnRules,
	ReturnWithReboot: slices.Concat([]Reason{BootEntryInDoubt, RebootHold, EtcdPortClosed, ManualReboots, Calendar}, returnRules, []Reason{NoAddressAtBoot, UnfitToReboot}),
	OwnReboot:        {BootEntryInDoubt, EtcdPortClosed},
	EtcdRestart:      {EtcdPortClosed},
	RequestedReboot:  {BootEntryInDoubt, NoAddressAtBoot, UnfitToReboot},
	StagedConfig:     workloadRules,
	Talos:            slices.Concat([]Reason{Postponed}, clusterRules, []Reason{RebootHold, ReturnFirst, EtcdPortClosed, NoAddressAtBoot, UnfitToInstall}, workloadRules),
	SignedTalos:      slices.Concat([]Reason{UpgradeInFlight, NoAddressAtBoot, UnfitToInstall}, workloadRules, []Reason{ImageRefused}),
	InstalledTalos:   clusterRules,
	SecondDrain:      {Postponed},
	Install:          {UnfitToInstall},
	DrainedForConfig: workloadRules,
	DrainedForTalos:  workloadRules,
	Kubernetes:       slices.Concat([]Reason{Postponed}, clusterRules, []Reason{ReturnFirst, UnfitToRestart, ConfigFirst}, workloadRules),
	Taints:           workloadRules,
	Labels:           {WouldStrand, WorkloadsUnread, WorkloadsNotCompared},
	Manifests:        slices.Concat([]Reason{VersionReverted}, startRules, clusterRules, []Reason{Obstacle}, workloadRules),
	ManifestCheck:    slices.Concat(clusterRules, []Reason{Obstacle}),
}

// The exceptions.
const (
	// Unchecked means that the workload check is off, or that the cluster is new or only forecast.
	Unchecked core.Exception = "unchecked"
	// Alarm means that etcd refuses writes. Only changes that may repair it ask for admission then.
	Alarm core.Exception = "alarm"
	// Repair means that the machine is failing, and the change may be what repairs it.
	Repair core.Exception = "repair"
	// Return means that the machine takes a config that it has run before, as [Returns] defines.
	Return core.Exception = "return"
	// SafeReturn means that no worker is down after its own return. Unavailable workers still hold up a
	// reboot, through UnfitToReboot.
	SafeReturn core.Exception = "safe return"
	// Overtaking means that a return passes another machine's reboot, for which any operation waits too.
	Overtaking core.Exception = "overtaking"
	// Rollback means that Ichor has decided on that return, because the machine has failed with its new config.
	Rollback core.Exception = "rollback"
	// Correction means that the workloads are worse, and that their hold does not protect the machine.
	Correction core.Exception = "correction"
	// Started means that the machine already has the change, or a part that cannot be taken back.
	Started core.Exception = "started"
	// Override means that an operator has signed with --skip-gates or --allow-downgrade.
	Override core.Exception = "override"
	// RiskyBoot means that an operator has signed a reboot with --skip-gates, although the machine may not come back.
	RiskyBoot core.Exception = "risky boot"
	// SignedReboot means that an operation reboots the machine at any time, and has its own check of the other workers.
	SignedReboot core.Exception = "signed reboot"
	// EndpointMove means that a change without a reboot moves the cluster endpoint, which a replacement may need first.
	EndpointMove core.Exception = "endpoint move"
	// Restore means that the sync is the last step of an etcd restore.
	Restore core.Exception = "restore"
	// FollowsConfig means that the sync completes a config change that the control planes have, which may be a revert.
	FollowsConfig core.Exception = "follows config"
	// VersionSynced means that the cluster already has the manifests of the version that Git has reverted.
	VersionSynced core.Exception = "version synced"
)

// waivedBy has every exception, and the rules that do not apply with it.
var waivedBy = map[core.Exception][]Reason{
	Unchecked:    workloadRules,
	Alarm:        workloadRules,
	Repair:       slices.Concat([]Reason{CanaryFirst, StagedTooEarly, LastManager, SignedRebootFirst}, workloadRules),
	Return:       {FailedElsewhere, JoinerFailed},
	SafeReturn:   {WorkersDown},
	Overtaking:   {OperationFirst},
	Rollback:     slices.Concat([]Reason{Calendar, RunEnding, FailedElsewhere, CanaryFirst, Replacing}, workloadRules),
	Correction:   {VersionReverted, WorkloadsWorse, WorkloadsUnread},
	Started:      slices.Concat([]Reason{VersionReverted, SignedRebootFirst}, startRules, workloadRules),
	Override:     workloadRules,
	RiskyBoot:    {BootEntryInDoubt, NoAddressAtBoot},
	SignedReboot: {WorkersDown, StagedTooEarly, RebootHold, Frozen, JoinerFailed},
	EndpointMove: {Replacing},
	Restore:      slices.Concat([]Reason{VersionReverted}, startRules, workloadRules),

	FollowsConfig: startRules,
	VersionSynced: {VersionReverted},
}

// exceptionsOf returns the caller's exceptions, and those that follow from the decision.
func exceptionsOf(d *steps.Decision, r Request) []core.Exception {
	found := slices.Clone(r.Exceptions)
	addIf := func(e core.Exception, applies bool) {
		if applies {
			found = append(found, e)
		}
	}
	t := d.Next.Trial
	flight := d.Next.FlightOf(r.Machine)
	addIf(Unchecked, !trial.Checks(d))
	addIf(Alarm, d.Etcd.ReadOnly())
	addIf(Rollback, flight.Rollback != nil)
	addIf(Correction, trial.Passes(d, r.Machine, clusterstate.Part{Kind: partOf(r.Step), Component: componentOf(r)}))
	addIf(Override, Overrides(r.Signed))
	addIf(Repair, r.Signed != nil && core.NeedsRepair(d.In, d.Next, r.Machine))
	switch partOf(r.Step) {
	case clusterstate.PartConfig:
		returns := Returns(d, r.Machine)
		addIf(Return, returns)
		addIf(SafeReturn, returns && !downAfterReturn(d, r.Machine))
		addIf(Overtaking, returns && passesReboot(d, r.Machine))
		addIf(Repair, flight.Component != nil && !core.RunsReady(d.In.Seen[r.Machine]))
		addIf(EndpointMove, d.In.Seen[r.Machine].Config.MovesEndpointLive())
	case clusterstate.PartManifests:
		addIf(Started, t != nil && t.Sync == clusterstate.SyncRunning)
		addIf(FollowsConfig, d.Next.Manifests != nil && d.Next.Manifests.FollowsConfig)
		addIf(Restore, trial.SyncEndsRestore(d))
	}
	return found
}

// Overrides reports whether an operation, which may be nil, has the exception Override.
func Overrides(signed *schema.NodeOperation) bool {
	return signed != nil && (signed.SkipGates || signed.AllowDowngrade)
}

func partOf(step Step) clusterstate.PartKind {
	switch step {
	case Queue, Try, Stage, KeepStaged, Config, SendTry, SendStaged, Reboot, LiveReturn, ReturnWithReboot, OwnReboot, EtcdRestart, RequestedReboot, StagedConfig, DrainedForConfig:
		return clusterstate.PartConfig
	case Kubernetes:
		return clusterstate.PartKubernetes
	case Taints, Labels:
		return clusterstate.PartNode
	case Manifests, ManifestCheck:
		return clusterstate.PartManifests
	}
	return clusterstate.PartTalos
}
