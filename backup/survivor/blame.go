package survivor

import (
	"context"
	"slices"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/keyspace"
	"ichor.maesh.dev/internal/helper/xslices"
)

// blame is what the CORRUPT alarms in a member's database say about that member.
type blame int

const (
	// noAlarm can also be a member that stopped before the alarm.
	noAlarm blame = iota
	// cleared has an alarm that names another member.
	cleared
	// doubtful no longer reports its ID, and the file does not tell whose it is.
	doubtful
	// named has an alarm for itself, or for all members.
	named
)

func blameOf(ctx context.Context, node backup.Node, alarms []keyspace.Alarm) blame {
	corrupt := xslices.Filter(alarms, func(alarm keyspace.Alarm) bool { return alarm.Corrupt })
	if len(corrupt) == 0 {
		return noAlarm
	}
	status, err := statusOf(ctx, node)
	if err != nil {
		return doubtful
	}
	if slices.ContainsFunc(corrupt, func(alarm keyspace.Alarm) bool { return alarm.Member == 0 || alarm.Member == status.MemberID }) {
		return named
	}
	return cleared
}

// outranks reports whether a is a better copy than b. Only a member that an alarm clears is known to be
// good. One without an alarm may have stopped long before it.
func outranks(a, b *Copy) bool {
	if (a.blame == cleared) != (b.blame == cleared) {
		return a.blame == cleared
	}
	return a.Revision > b.Revision
}
