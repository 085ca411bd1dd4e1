package validate

import (
	"errors"
	"slices"

	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/schema"
)

// doubt says how a patch that cannot be decrypted could make a finding wrong.
type doubt int

const (
	noDoubt doubt = iota
	// mayDelete means that the patch would have to delete a generated document.
	mayDelete
	// mayOverride means that it would have to replace a value of a readable patch.
	mayOverride
	// mayComplete means that it could supply what is missing, as such patches usually do.
	mayComplete
)

func doubtOf(err error) doubt {
	for cause, d := range map[error]doubt{sealed.ErrMayDelete: mayDelete, sealed.ErrMayOverride: mayOverride, sealed.ErrMayComplete: mayComplete} {
		if errors.Is(err, cause) {
			return d
		}
	}
	return noDoubt
}

// resolveDoubts decides the findings of configs that were rendered without their encrypted patches,
// so that a fleet that the agent accepts does not fail. The evidence is the base of each cluster: a
// finding that is new while the encrypted files are the same comes from the change.
func resolveDoubts(findings []Finding, proposed *schema.Fleet, bases map[string]*configs) []Finding {
	var kept []Finding
	for _, f := range findings {
		if f.doubt == noDoubt {
			kept = append(kept, f)
			continue
		}
		base := bases[f.Cluster]
		known := base != nil && base.reports(f)
		caused := base != nil && !known && sameEncryptedFiles(base.fleet, OnlyCluster(proposed, f.Cluster))
		switch {
		case f.doubt == mayDelete && !known, f.doubt == mayOverride && caused:
		case f.doubt == mayComplete && !caused, f.doubt == mayOverride && known:
			continue
		case f.Severity == Error:
			f.Severity = Warning
			f.Message += " (unless an encrypted patch corrects this)"
		}
		f.doubt = noDoubt
		kept = append(kept, f)
	}
	return kept
}

// sameEncryptedFiles reports whether two versions of one cluster use the same encrypted files.
func sameEncryptedFiles(a, b *schema.Fleet) bool {
	encrypted := func(fleet *schema.Fleet) (files []string) {
		for data := range renderedFiles(fleet) {
			if sealed.IsSealed(data) && !slices.Contains(files, string(data)) {
				files = append(files, string(data))
			}
		}
		return files
	}
	return slices.Equal(encrypted(a), encrypted(b))
}
