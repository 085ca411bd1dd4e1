package backup

import (
	"slices"
	"strconv"
	"strings"
)

// blamedMembers returns the IDs that the CORRUPT alarms in the members' statuses name. Zero means
// all members. A status lists each alarm among its errors, as "memberID:123 alarm:CORRUPT", and
// omits an ID of zero. Unlike the list of alarms, it needs no quorum.
func blamedMembers(members []asked) (ids []uint64) {
	for _, member := range members {
		for _, text := range member.status.Errors {
			fields := strings.Fields(text)
			if !slices.Contains(fields, "alarm:CORRUPT") {
				continue
			}
			// An ID that cannot be read clears no member.
			id, _ := strconv.ParseUint(strings.TrimPrefix(fields[0], "memberID:"), 10, 64)
			ids = append(ids, id)
		}
	}
	return ids
}

// markBlamed marks the members whose data a CORRUPT alarm puts in doubt.
func markBlamed(members []asked) []asked {
	ids := blamedMembers(members)
	for n, member := range members {
		members[n].blamed = slices.Contains(ids, 0) || slices.Contains(ids, member.status.MemberID)
	}
	return members
}

// BlamedMessage explains why the data of a member is not stored as an ordinary snapshot.
func BlamedMessage(member string) string {
	return "etcd has a CORRUPT alarm, and the data of " + member + " may be damaged"
}
