package clusterstate

import (
	"regexp"
	"slices"
)

// EarlierWait is what an earlier release waited for, and this one does not.
type EarlierWait string

// The waits that this release no longer has.
const (
	ForMember    EarlierWait = "member"
	ForBootEntry EarlierWait = "bootEntry"
	ForFreeze    EarlierWait = "freeze"
)

// Earlier releases recorded those waits only in messages, with words that this one does not use.
var (
	waitedForMember    = regexp.MustCompile(`etcd is (healthy, but|not healthy:) \S+ is (not a member|a learner)`)
	waitedForBootEntry = regexp.MustCompile(`, and (press d\b|start Talos)`)
)

// Migrate converts what earlier releases stored.
func (s *State) Migrate() {
	for _, m := range s.Machines {
		// The status would show a condition that it does not know as a fault.
		m.Conditions = slices.DeleteFunc(m.Conditions, func(c Condition) bool { return c.Type == "StorageUngated" })
		if len(m.Conditions) == 0 {
			m.Conditions = nil
		}
		if wait := s.earlierWaitOf(m); wait != "" {
			m.LeftWaiting = wait
		}
	}
}

func (s *State) earlierWaitOf(m *MachineState) EarlierWait {
	for _, c := range m.Conditions {
		if c.Type == "BootEntryUnknown" && waitedForBootEntry.MatchString(c.Message) {
			return ForBootEntry
		}
	}
	if waitedForMember.MatchString(m.Ready.Message) || m.Upgrade != nil && waitedForMember.MatchString(s.Ready.Message) {
		return ForMember
	}
	return ""
}

var waitedForFreeze = regexp.MustCompile(`(end of a|after the) freeze`)

// HeldForUnrecordedFreeze reports whether a machine's reboot waits for a freeze that the state does not record. For the
// reboot of a revert, only an earlier release stores that.
func (s *State) HeldForUnrecordedFreeze(name string) bool {
	m := s.Machines[name]
	return s.Freeze == nil && m != nil && m.Withheld != "" && waitedForFreeze.MatchString(m.Ready.Message)
}
