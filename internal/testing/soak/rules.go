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

// rule is the name of something that the monitor checks. docs/dev/reliability.md describes each.
type rule string

const (
	ruleQuorum         rule = "quorum"
	ruleOneEtcd        rule = "one-etcd"
	ruleEtcdData       rule = "etcd-data"
	ruleOnlyCopy       rule = "only-copy"
	ruleRestore        rule = "restore"
	ruleBackups        rule = "backups"
	ruleState          rule = "state"
	ruleIntent         rule = "intent"
	ruleOnce           rule = "once"
	ruleLock           rule = "lock"
	ruleSignature      rule = "signature"
	ruleSecrets        rule = "secrets"
	ruleInstall        rule = "install"
	ruleVersionSkew    rule = "version-skew"
	ruleRotation       rule = "rotation"
	ruleShutdown       rule = "shutdown"
	ruleReadOnly       rule = "read-only"
	ruleCanary         rule = "canary"
	ruleFailure        rule = "failed-config"
	ruleSpread         rule = "spread"
	ruleWaves          rule = "waves"
	ruleDrain          rule = "drain"
	ruleCalendar       rule = "calendar"
	rulePromotion      rule = "promotion"
	ruleContract       rule = "contract"
	ruleFalseReady     rule = "false-ready"
	ruleFalseSuccess   rule = "false-success"
	ruleFalseAlarm     rule = "false-alarm"
	ruleMissingReport  rule = "missing-report"
	rulePrintedCommand rule = "printed-command"
	ruleNextBoot       rule = "next-boot"
	ruleConvergence    rule = "convergence"
	ruleRepair         rule = "repair"
	ruleCordon         rule = "cordon"
	ruleEndlessWait    rule = "endless-wait"
	ruleOnlyRemedy     rule = "single-fault-remedy"
	ruleNeedlessStop   rule = "needless-stop"
	ruleSecondRun      rule = "second-run"
	ruleRemedy         rule = "remedy"
	ruleLastResort     rule = "last-resort"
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
