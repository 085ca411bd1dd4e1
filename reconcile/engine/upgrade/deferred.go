package upgrade

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/effect"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// TrackDeferred records the changes that Talos accepts but does not act on, and returns the fields
// of those that the machine has accepted. Once it has, no difference from Git reveals them.
func TrackDeferred(d *steps.Decision, memory *clusterstate.MachineState, seen core.Seen) (applied []string) {
	pending := strings.Fields(seen.Config.Deferred)
	if len(pending)+len(memory.Deferred) == 0 || seen.Active == nil || !memory.Managed {
		return nil
	}
	records := slices.DeleteFunc(slices.Clone(memory.Deferred), func(r clusterstate.DeferredChange) bool {
		now := circumstances(d, r.Field, seen)
		return r.While != "" && now != "" && now != r.While
	})
	for _, field := range pending {
		if !slices.ContainsFunc(records, func(r clusterstate.DeferredChange) bool { return r.Field == field }) {
			records = append(records, clusterstate.DeferredChange{Field: field, InEffect: effect.Hash(seen.Active, field)})
		}
	}
	memory.Deferred = nil
	for _, record := range records {
		if IsRendered(record) {
			memory.Deferred = append(memory.Deferred, record)
			continue
		}
		record.While = cmp.Or(circumstances(d, record.Field, seen), record.While)
		record.Sync = record.Sync || effect.IsManifest(record.Field) && slices.Contains(pending, record.Field)
		differs := effect.Hash(seen.Active, record.Field) != record.InEffect
		if differs {
			applied = append(applied, record.Field)
		}
		if differs || slices.Contains(pending, record.Field) {
			memory.Deferred = append(memory.Deferred, record)
		}
	}
	return applied
}

// circumstances hashes what ends a deferred change. It returns "" if that is not known.
func circumstances(d *steps.Decision, field string, seen core.Seen) string {
	text := d.In.Cluster.Object.Metadata.Annotations[schema.AnnotationAcknowledged]
	if effect.Of(field) == effect.AtUpgrade {
		if seen.TalosVersion == "" || !seen.Installation.Known {
			return ""
		}
		text += "\n" + seen.TalosVersion + "\n" + seen.Installation.Schematic
	}
	return fmt.Sprintf("%.6x", sha256.Sum256([]byte(text)))
}
