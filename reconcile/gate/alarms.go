package gate

import (
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
)

// refuseDisarm requires the signer's consent to clear any alarm other than NOSPACE.
func refuseDisarm(a Attempt) diag.Message {
	switch alarms := a.Facts["alarms"]; {
	case a.Action.Kind != core.ActDisarm:
	case a.Action.Operation == "":
		return diag.New("alarms are disarmed only by a signed operation")
	case alarms != core.AlarmNoSpace && !a.Action.Force:
		return diag.Newf("etcd has a %s alarm, and the operation does not set allowCorrupt", alarms)
	}
	return diag.None
}

// refuseRejoin lets a signed operation wipe etcd data only if healthy members hold another copy.
func refuseRejoin(a Attempt) diag.Message {
	if member, may := a.Etcd.MayHold(a.Action.Machine); may {
		return diag.Newf("%s may still be an etcd member (%s), so its data is not wiped", a.Action.Machine, member)
	}
	if other := a.Etcd.Unavailable(""); other != "" {
		return diag.Newf("%s: %s is unavailable; wait for it, or repair it", core.CountMembers(a.Etcd), other)
	}
	return diag.None
}
