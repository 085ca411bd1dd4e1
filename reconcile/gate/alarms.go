package gate

import (
	"fmt"

	"ichor.maesh.dev/reconcile/engine/core"
)

// refuseDisarm requires the signer's consent to clear any alarm other than NOSPACE.
func refuseDisarm(a Attempt) string {
	switch alarms := a.Facts["alarms"]; {
	case a.Action.Kind != core.ActDisarm:
	case a.Action.Operation == "":
		return "alarms are disarmed only by a signed operation"
	case alarms != core.AlarmNoSpace && !a.Action.Force:
		return fmt.Sprintf("etcd has a %s alarm, and the operation does not set allowCorrupt", alarms)
	}
	return ""
}

// refuseRejoin lets a signed operation wipe etcd data only if healthy members hold another copy.
func refuseRejoin(a Attempt) string {
	if member, may := a.Etcd.MayHold(a.Action.Machine); may {
		return fmt.Sprintf("%s may still be an etcd member (%s), so its data is not wiped", a.Action.Machine, member)
	}
	if other := a.Etcd.Unavailable(""); other != "" {
		return fmt.Sprintf("%s: %s is unavailable; wait for it, or repair it", core.CountMembers(a.Etcd), other)
	}
	return ""
}
