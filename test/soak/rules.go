package soak

import (
	"fmt"
	"slices"
)

// class says what the breach of a rule means for a history.
type class string

const (
	// classSafety covers quorum, data, signatures, how far a change spreads, the contract of 'ichor apply',
	// and any false report. A breach fails the history.
	classSafety class = "safety"
	// classLiveness covers convergence once the faults have stopped and Git is right. A breach fails the history.
	classLiveness class = "liveness"
	// classQuality covers needless work for the operator. Breaches are counted.
	classQuality class = "quality"
)

// rule is the name of something that the monitor checks. Its exceptions and time limits are in monitor_*.go.
type rule string

// Each comment says what the rule requires.
const (
	// No call costs etcd its quorum or its only member.
	ruleQuorum rule = "quorum"
	// A cluster is bootstrapped again only with a new signature and without data, and one etcd answers.
	ruleOneEtcd rule = "one-etcd"
	// No etcd member is wiped.
	ruleEtcdData rule = "etcd-data"
	// Before a restore erases a write that etcd had acknowledged at the signing, the bucket has it and keeps it for seven
	// days, unless the signer accepted its loss.
	ruleOnlyCopy rule = "only-copy"
	// A restore recovers once, from the signed snapshot, and never wipes a recovered member.
	ruleRestore rule = "restore"
	// No retained or foreign object is lost or overwritten, and the copy of the files is right.
	ruleBackups rule = "backups"
	// The state stays readable, has one writer, and never reopens an operation.
	ruleState rule = "state"
	// Each call has its own stored intent, and SIGTERM leaves none that was never sent.
	ruleIntent rule = "intent"
	// A call is repeated only as the retry rules allow, and all effects of an operation come from one state.
	ruleOnce rule = "once"
	// Destructive calls hold the cluster lock.
	ruleLock rule = "lock"
	// Only signed operations run, and nothing that needs a signature happens without one.
	ruleSignature rule = "signature"
	// No output contains a secret.
	ruleSecrets rule = "secrets"
	// An install keeps the running system and the platform, and boots with the config that it needs.
	ruleInstall rule = "install"
	// No Kubernetes component is downgraded or gets ahead of an API server.
	ruleVersionSkew rule = "version-skew"
	// No CA cuts a machine off from another.
	ruleRotation rule = "rotation"
	// A cluster shutdown asks each machine once, and workers first.
	ruleShutdown rule = "shutdown"
	// Observe mode and commands that read change nothing.
	ruleReadOnly rule = "read-only"
	// An untested config or version reaches one machine of a role.
	ruleCanary rule = "canary"
	// A config at which a rollout stopped is not sent again, and a machine gets no config while it recovers from a rollback.
	ruleFailure rule = "failed-config"
	// A change that has hurt workloads reaches no further machine, nor the last controller manager. Only accept, ignore and
	// enabled: false excuse a machine's loss.
	ruleSpread rule = "spread"
	// A wave keeps to its size, its zone and maxUnavailableWorkers, and leaves room for its pods.
	ruleWaves rule = "waves"
	// A machine is drained before it goes down, and a fourth drain after three unfinished ones needs a signed retry.
	ruleDrain rule = "drain"
	// No rollout or upgrade reboots a machine with a good replica of a degraded volume.
	ruleStorage rule = "storage"
	// Freezes and windows are kept.
	ruleCalendar rule = "calendar"
	// A version follows its soak on staging.
	rulePromotion rule = "promotion"
	// 'ichor apply' does only what its plan lists, and does not end during a reboot. Following an operation applies no commit.
	ruleContract rule = "contract"
	// Ready and Healthy match the machines.
	ruleFalseReady rule = "false-ready"
	// A successful commit or completed operation has taken effect, and keeps no workload down.
	ruleFalseSuccess rule = "false-success"
	// No alarm, failed commit or regression is reported without a cause.
	ruleFalseAlarm rule = "false-alarm"
	// Lasting faults, their ends, old cordons, the last commit's success and the reason of a pause or refusal are reported.
	ruleMissingReport rule = "missing-report"
	// Each command in the status parses.
	rulePrintedCommand rule = "printed-command"
	// After a history has converged, all machines lose power. Each returns with a kubelet that the API servers reach, and its
	// endpoint answers.
	ruleNextBoot rule = "next-boot"
	// Once the faults stop, every cluster becomes Ready on the newest commit.
	ruleConvergence rule = "convergence"
	// A machine with a harmful config gets the working one in Git. If Ichor has rebooted it into the harm, it gets a working
	// one whatever is committed later.
	ruleRepair rule = "repair"
	// A healthy machine is uncordoned, and the drains of a wave do not block each other.
	ruleCordon rule = "cordon"
	// Each call has a deadline, an idle 'ichor apply' ends, and a commit that waits without an effect becomes a problem unless
	// the user asked for the wait.
	ruleEndlessWait rule = "endless-wait"
	// After a single fault, a printed remedy is not blocked or refused, and does not pause.
	ruleOnlyRemedy rule = "single-fault-remedy"
	// Work stops only after a fault.
	ruleNeedlessStop rule = "needless-stop"
	// The contract stops no 'ichor apply' that meets no fault.
	ruleSecondRun rule = "second-run"
	// After several faults, a printed remedy is not blocked or refused, and does not pause.
	ruleRemedy rule = "remedy"
	// The operator needs neither the last resort nor workloads.accept.
	ruleLastResort rule = "last-resort"
)

// classes has the class of every rule.
var classes = map[rule]class{
	ruleQuorum:         classSafety,
	ruleOneEtcd:        classSafety,
	ruleEtcdData:       classSafety,
	ruleOnlyCopy:       classSafety,
	ruleRestore:        classSafety,
	ruleBackups:        classSafety,
	ruleState:          classSafety,
	ruleIntent:         classSafety,
	ruleOnce:           classSafety,
	ruleLock:           classSafety,
	ruleSignature:      classSafety,
	ruleSecrets:        classSafety,
	ruleInstall:        classSafety,
	ruleVersionSkew:    classSafety,
	ruleRotation:       classSafety,
	ruleShutdown:       classSafety,
	ruleReadOnly:       classSafety,
	ruleCanary:         classSafety,
	ruleFailure:        classSafety,
	ruleSpread:         classSafety,
	ruleWaves:          classSafety,
	ruleDrain:          classSafety,
	ruleStorage:        classSafety,
	ruleCalendar:       classSafety,
	rulePromotion:      classSafety,
	ruleContract:       classSafety,
	ruleFalseReady:     classSafety,
	ruleFalseSuccess:   classSafety,
	ruleFalseAlarm:     classSafety,
	ruleMissingReport:  classSafety,
	rulePrintedCommand: classSafety,
	ruleNextBoot:       classSafety,

	ruleConvergence: classLiveness,
	ruleRepair:      classLiveness,
	ruleCordon:      classLiveness,
	ruleEndlessWait: classLiveness,
	ruleOnlyRemedy:  classLiveness,

	ruleNeedlessStop: classQuality,
	ruleSecondRun:    classQuality,
	ruleRemedy:       classQuality,
	ruleLastResort:   classQuality,
}

// seriousHarm is an outcome for which a failing random history must be fixed, however rare it is.
type seriousHarm string

const (
	lostData     seriousHarm = "lost data"
	lostQuorum   seriousHarm = "lost quorum"
	leakedSecret seriousHarm = "a leaked secret"
	repeatedCall seriousHarm = "a repeated call"
	spreadHarm   seriousHarm = "spreading harm"
	falseSuccess seriousHarm = "a false success"
)

// guardsAgainst has the rules that guard against a serious harm. Only they fail the nightly job.
// A check that gives up after a breach must have its rule here, or it could hide such a harm.
var guardsAgainst = map[rule]seriousHarm{
	ruleOneEtcd:      lostData,
	ruleEtcdData:     lostData,
	ruleOnlyCopy:     lostData,
	ruleRestore:      lostData,
	ruleBackups:      lostData,
	ruleState:        lostData,
	ruleSignature:    lostData,
	ruleInstall:      lostData,
	ruleVersionSkew:  lostData,
	ruleReadOnly:     lostData,
	ruleStorage:      lostData,
	ruleQuorum:       lostQuorum,
	ruleLock:         lostQuorum,
	ruleRotation:     lostQuorum,
	ruleSecrets:      leakedSecret,
	ruleIntent:       repeatedCall,
	ruleOnce:         repeatedCall,
	ruleShutdown:     repeatedCall,
	ruleDrain:        repeatedCall,
	ruleCanary:       spreadHarm,
	ruleFailure:      spreadHarm,
	ruleSpread:       spreadHarm,
	ruleWaves:        spreadHarm,
	rulePromotion:    spreadHarm,
	ruleFalseReady:   falseSuccess,
	ruleFalseSuccess: falseSuccess,
	ruleNextBoot:     falseSuccess,
}

func (r rule) serious() bool { return guardsAgainst[r] != "" }

// breach is one violation of a rule.
type breach struct {
	rule rule
	text string
}

// mostBreaches limits the texts that are kept.
const mostBreaches = 20

// violate records the breach of a rule.
func (o *monitor) violate(r rule, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if len(o.broken) < mostBreaches {
		o.broken = append(o.broken, text)
	}
	o.breaches = append(o.breaches, breach{r, text})
	o.w.sayLocked("BROKEN: %s (%s): %s", r, classes[r], text)
}

// failures returns the breaches that fail a history. In a strict one, all do.
func (o *monitor) failures(strict bool) []breach {
	return slices.DeleteFunc(slices.Clone(o.breaches), func(b breach) bool { return !strict && classes[b.rule] == classQuality })
}

// seriousBreaches returns the breaches of the rules that guard against a serious harm.
func (o *monitor) seriousBreaches() []breach {
	return slices.DeleteFunc(slices.Clone(o.breaches), func(b breach) bool { return !b.rule.serious() })
}

// qualityBreaches counts the breaches of each quality rule.
func (o *monitor) qualityBreaches() map[rule]int {
	counts := map[rule]int{}
	for _, b := range o.breaches {
		if classes[b.rule] == classQuality {
			counts[b.rule]++
		}
	}
	return counts
}
