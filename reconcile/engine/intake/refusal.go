package intake

import (
	"slices"
	"time"

	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// correctable lists the refusals that a new signature or file name can clear, and that do not
// depend on the signers. Such files are checked again in every pass.
var correctable = []operation.Reason{
	operation.SignatureMissing, operation.SignatureMalformed, operation.SignatureWrong, operation.NamespaceWrong,
	operation.KeyWeak, operation.KeyUntouched, operation.ClusterUnknown, operation.ClusterDiffers, operation.FileNameDiffers,
}

// noteUnlisted remembers a refusal that the state has no room to list. It ignores a postdated file,
// which could otherwise put the cutoff in the future and block every operation.
func noteUnlisted(d *steps.Decision, f core.Submitted, refusal *operation.Refusal) {
	now := ops.OperationTime(d)
	if !slices.Contains(ops.SignerRefusals, refusal.Reason) || f.CreatedAt.After(now.Add(ops.MaxSkew)) || allExpired(f.CreatedAt, now) {
		return
	}
	if d.Next.UnlistedRefusals == nil {
		d.Next.UnlistedRefusals = &clusterstate.UnlistedRefusals{Signers: d.In.Operations.Signers.Digest()}
	}
	if u, created := d.Next.UnlistedRefusals, core.Stamp(f.CreatedAt); created.After(u.Newest) {
		u.Newest = created
	}
}

// trackUnlisted moves the cutoff when the signers change, and drops it once it has no effect.
func trackUnlisted(d *steps.Decision) {
	switch u, signers := d.Next.UnlistedRefusals, d.In.Operations.Signers.Digest(); {
	case u == nil:
	case allExpired(u.Newest, ops.OperationTime(d)):
		d.Next.UnlistedRefusals = nil
	case u.Signers != signers:
		u.Signers, u.Cutoff = signers, u.Newest
	}
}

// allExpired reports whether every operation that was created by a given time has expired.
func allExpired(created, now time.Time) bool {
	most, _ := operation.MaxLife(schema.OperationSpec{}, false)
	return now.After(created.Add(most))
}

// checkUnlisted refuses a file that earlier signers may have refused without a record.
func checkUnlisted(d *steps.Decision, f core.Submitted) *operation.Refusal {
	u := d.Next.UnlistedRefusals
	if u == nil || core.Stamp(f.CreatedAt).After(u.Cutoff) || recordOfFile(d.Next, f) != nil {
		return nil
	}
	return &operation.Refusal{Reason: ops.RefusedSignersChanged,
		Message: "it may be among the refused operations that were too many to list, and the signers have changed since"}
}
