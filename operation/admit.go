package operation

import (
	"time"

	"ichor.maesh.dev/schema"
)

const (
	// maxAhead is how far createdAt may lie in the future: what clocks differ by.
	maxAhead        = 5 * time.Minute
	maxLife         = 7 * 24 * time.Hour
	maxOverrideLife = 24 * time.Hour
)

// MaxLife returns how long an operation may wait to start, and a description of that limit. See
// [Submission] for override.
func MaxLife(spec schema.OperationSpec, override bool) (most time.Duration, rule string) {
	if override || spec.NeedsOverride() {
		return maxOverrideLife, "an operation that needs the override namespace must expire within 24 hours"
	}
	return maxLife, "an operation must expire within 7 days"
}

// Submission is an operation that has not been validated yet.
type Submission struct {
	// File is the path of the file. Only its base name is checked.
	File string
	// Data is the file's content. Signature is its detached signature, if any.
	Data, Signature []byte
	// Override is set for a resume or cancel whose target requires the override namespace.
	Override bool
}

// Accepted is an operation that was accepted before.
type Accepted struct {
	Identity
	// Over reports whether the operation has ended.
	Over bool
}

// Known holds the information against which [Admit] validates an operation.
type Known struct {
	Signers *AllowedSigners
	// Clusters are the IDs of the clusters by name.
	Clusters map[string]string
	Accepted []Accepted
	// Now is the current time. It must not precede the latest recorded time, so that setting the
	// clock back cannot undo an expiry.
	Now time.Time
}

// Admitted is an operation that may be accepted.
type Admitted struct {
	Operation *schema.TalosOperation
	Identity  Identity
	Signer    Signer
}

// Admit validates an operation's file, cluster, signature, timestamps and name, in that order. The
// signature precedes the timestamps and name because only a validly signed operation consumes a
// name.
func Admit(s Submission, known Known) (Admitted, *Refusal) {
	op, refusal := Read(s.File, s.Data)
	if refusal != nil {
		return Admitted{}, refusal
	}
	admitted := Admitted{Operation: op, Identity: identityOf(op)}
	if refusal := CheckCluster(op.Spec.ClusterRef, known.Clusters); refusal != nil {
		return Admitted{}, refusal
	}
	if admitted.Signer, refusal = known.Signers.Verify(s.Data, s.Signature, known.Now, Namespaces(op.Spec, s.Override)...); refusal != nil {
		return Admitted{}, refusal
	}
	if refusal := CheckTimes(op.Spec, s.Override, known.Now); refusal != nil {
		return Admitted{}, refusal
	}
	if refusal := checkName(admitted.Identity, known.Accepted); refusal != nil {
		return Admitted{}, refusal
	}
	return admitted, nil
}

// CheckCluster refuses an operation whose cluster is unknown or does not have the signed ID. The
// clusters map holds IDs by name.
func CheckCluster(ref schema.ClusterRef, clusters map[string]string) *Refusal {
	id, known := clusters[ref.Name]
	switch {
	case !known:
		return refuse(ClusterUnknown, "the operation is for cluster %s, which does not exist", ref.Name)
	case id != ref.ID:
		return refuse(ClusterDiffers, "the operation is for cluster %s with the id %s, but %s has the id %s: it was "+
			"signed for another cluster", ref.Name, ref.ID, ref.Name, id)
	}
	return nil
}

// CheckTimes refuses an operation that has expired, was created in the future or exceeds [MaxLife].
// Paused operations do not expire, so the check is not repeated on resume. See [Submission] for
// override.
func CheckTimes(spec schema.OperationSpec, override bool, now time.Time) *Refusal {
	most, what := MaxLife(spec, override)
	switch life := spec.ExpiresAt.Sub(spec.CreatedAt); {
	case life > most:
		return refuse(LivesTooLong, "expiresAt is %s after createdAt, but %s; create a new operation", life, what)
	case spec.CreatedAt.Sub(now) > maxAhead:
		return refuse(CreatedAhead, "createdAt is %s, more than 5 minutes after the current time %s; check the clock "+
			"of the machine that created it", stamp(spec.CreatedAt), stamp(now))
	case !now.Before(spec.ExpiresAt):
		return refuse(Expired, "the operation expired at %s (now %s); create a new operation", stamp(spec.ExpiresAt), stamp(now))
	}
	return nil
}

// checkName refuses an operation whose name an accepted one of the cluster has used: with other bytes, or the same.
func checkName(id Identity, accepted []Accepted) *Refusal {
	for _, other := range accepted {
		switch {
		case other.ClusterID != id.ClusterID || other.Name != id.Name:
		case other.Digest == id.Digest:
			return refuse(AlreadyAccepted, "%s was already accepted, and an operation runs only once; create a new "+
				"one with another name", id.Name)
		case !other.Over:
			return refuse(BytesChanged, "%s was accepted with the digest %.12s, but its file now has the digest "+
				"%.12s; operations are immutable, so restore the file, or cancel it and create a new one", id.Name, other.Digest, id.Digest)
		default:
			return refuse(NameUsed, "another operation named %s was already accepted (digest %.12s), and names "+
				"cannot be reused; choose another name", id.Name, other.Digest)
		}
	}
	return nil
}
