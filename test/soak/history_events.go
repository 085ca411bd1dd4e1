package soak

import (
	"reflect"
	"slices"
	"time"
)

// actions are the events that a [Record] can name. Stored records use these names.
func actions() map[string]func(*run) bool {
	return map[string]func(*run) bool{
		"live change":             (*run).pushLive,
		"change with a reboot":    (*run).pushReboot,
		"correct bootstrap":       (*run).correctBootstrap,
		"invalid commit":          (*run).pushBad,
		"too many control planes": (*run).pushOverCap,
		"spoiled commit":          (*run).pushSpoiled,
		"grow":                    (*run).pushGrow,
		"shrink":                  (*run).pushShrink,
		"add worker":              (*run).pushWorker,
		"renew approval":          (*run).renew,
		"change hands":            (*run).changeHands,
		"raise versions":          (*run).pushUpgrade,
		"revert versions":         (*run).pushRevert,
		"rotate CA":               (*run).rotate,
		"sign reboot":             (*run).signReboot,
		"sign shutdown":           (*run).signShutdown,
		"sign restart":            (*run).signRestart,
		"sign defrag":             (*run).signDefrag,
		"sign retry":              (*run).signRetry,
		"hold volume":             (*run).holdVolume,
		"degrade storage":         (*run).degradeStorage,
		"sign forfeit":            (*run).signForfeit,
		"sign removal":            (*run).signRemove,
		"resume or cancel":        (*run).signControl,
		"forge operation":         (*run).signForged,
		"shut down cluster":       (*run).shutDownCluster,
		"pause operation":         (*run).signPause,
		"power cycle":             (*run).powerCycle,
		"lose config":             (*run).loseConfig,
		"power off":               (*run).powerOff,
		"power on":                (*run).powerOn,
		"network fault":           (*run).network,
		"isolate machine":         (*run).isolate,
		"Kubernetes outage":       (*run).kubernetesAway,
		"lose answers":            (*run).loseAnswers,
		"block drain":             (*run).hold,
		"drop call":               (*run).drop,
		"drift":                   (*run).drift,
		"store fault":             (*run).storeFault,
		"Git outage":              (*run).gitAway,
		"rewind Git":              (*run).gitRewound,
		"kill agent":              (*run).kill,
		"freeze agent":            (*run).freeze,
		"freeze agent for long":   (*run).freezeLong,
		"clock jump":              (*run).jump,
		"heal agent":              (*run).heal,
		"aim":                     (*run).aim,
		"sign backup":             (*run).signBackup,
		"sign restore":            (*run).signRestore,
		"lose quorum":             (*run).loseQuorum,
		"foreign object":          (*run).foreignObject,
		"kill agent in restore":   (*run).killRestore,
		"freeze agent in restore": (*run).freezeRestore,
		"worker dies":             (*run).workerDies,
		"service hangs":           (*run).serviceHangs,
		"etcd fills":              (*run).etcdFills,
		"member breaks":           (*run).memberBreaks,
		"damage etcd data":        (*run).dataDamaged,
		"toggle defragmentation":  (*run).pushDefragment,
		"upgrade with spares":     (*run).upgradeWithSpares,
		"sign valid operation":    (*run).signValid,
		"restart agent":           (*run).restartAgent,
		"settle":                  (*run).awaitSettled,
		"wait":                    (*run).wait,
	}
}

func (r *run) wait() bool { return true }

// name returns the event's name in [actions], or "" if a test has made it up.
func (e event) name() string {
	for name, happen := range actions() {
		if reflect.ValueOf(happen).Pointer() == reflect.ValueOf(e.happen).Pointer() {
			return name
		}
	}
	return ""
}

// drawEvents lets the events of the seed happen. It returns how many the seed has.
func (r *run) drawEvents(options Options) int {
	count := 12 + r.lot.IntN(20)
	switch {
	case r.events != nil:
	case options.Full && !r.features.calm:
	case options.Full: // Each aimed event is a small history.
		count /= 4
	case r.features.calm:
		count /= 8
	case options.Small:
		count /= 3
	default:
		count /= 2
	}
	for n := 1; n <= count && !r.over(); n++ {
		r.lot = lotOf(r.seed, n)
		after := time.Duration(2+r.lot.IntN(60))*time.Second*r.pace() + time.Duration(r.lot.IntN(1e9))
		r.sleep(after)
		first := len(r.record.Events)
		if first > 0 && r.record.Events[first-1].Do == "wait" { // The next entry takes over its time.
			first--
			after += r.record.Events[first].After
			r.record.Events = r.record.Events[:first]
		}
		if options.Only == nil || slices.Contains(options.Only, n) {
			r.w.say("event %d", n)
			r.step()
		}
		if len(r.record.Events) == first {
			r.record.Events = append(r.record.Events, Event{Do: "wait"})
		}
		r.record.Events[first].After = after
	}
	return count
}

// replayEvents lets the events of a record happen. It returns how many that has.
func (r *run) replayEvents() int {
	for n, e := range r.replay.Events {
		if r.over() {
			break
		}
		r.sleep(e.After)
		r.w.say("event %d", n+1)
		happen := actions()[e.Do]
		if happen == nil || !r.attempt(e, happen) {
			r.missed = append(r.missed, e.Do)
		}
	}
	return len(r.replay.Events)
}

// attempt lets an event happen if it can, and records it if it had any effect.
func (r *run) attempt(e Event, happen func(*run) bool) bool {
	began, tip := time.Now(), r.w.git.Tip()
	r.given = e
	r.made = Event{Do: e.Do, After: e.After, With: r.chooseFrom(e.With)}
	happened := happen(r)
	if happened || e.After > 0 || time.Since(began) > 0 || r.w.git.Tip() != tip {
		r.record.Events = append(r.record.Events, r.made)
	}
	if happened && e.Do != "wait" {
		r.steps++
	}
	return happened
}
