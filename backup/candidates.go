package backup

import (
	"fmt"
	"slices"
	"strings"
)

// EtcdStatus is the status that a control plane's etcd member reports.
type EtcdStatus struct {
	MemberID, Leader uint64
	Learner          bool
	// Errors are reported by etcd, such as alarms or a missing leader.
	Errors []string
}

// asked is a control plane with its answer about etcd, or why there is none.
type asked struct {
	node   Node
	status EtcdStatus
	err    error
	// blamed is set if a CORRUPT alarm names the member, or the whole cluster.
	blamed bool
}

// candidates orders control planes by how good it is to ask each for a snapshot: followers without errors first, so that the leader has
// its hands free, then a leader, then members that have errors and a leader, such as one that is out of space: that is when a snapshot is
// needed most. What is left out is said in reasons, one sentence each: a learner may lag behind for long, and a member that knows no leader
// may have been cut off from what the others wrote. A blamed member comes last if withBlamed is set, and is otherwise left out.
func candidates(members []asked, withBlamed bool) (fit []asked, reasons []string) {
	rank := func(a asked) int {
		switch {
		case a.blamed:
			return 3
		case len(a.status.Errors) > 0:
			return 2
		case a.status.Leader == a.status.MemberID:
			return 1
		}
		return 0
	}
	for _, a := range members {
		switch {
		case a.err != nil:
			reasons = append(reasons, fmt.Sprintf("cannot read the etcd status of %s: %v", a.node.Name(), a.err))
		case a.status.Learner:
			reasons = append(reasons, fmt.Sprintf("%s is a learner and may lag behind", a.node.Name()))
		case a.status.Leader == 0:
			reasons = append(reasons, fmt.Sprintf("%s has no etcd leader: quorum is lost, or the member is partitioned%s", a.node.Name(),
				inBrackets(a.status.Errors)))
		case a.blamed && !withBlamed:
			reasons = append(reasons, BlamedMessage(a.node.Name()))
		default:
			fit = append(fit, a)
		}
	}
	slices.SortStableFunc(fit, func(a, b asked) int {
		if d := rank(a) - rank(b); d != 0 {
			return d
		}
		return strings.Compare(a.node.Name(), b.node.Name())
	})
	return fit, reasons
}

func inBrackets(list []string) string {
	if len(list) == 0 {
		return ""
	}
	return " (" + strings.Join(list, "; ") + ")"
}
