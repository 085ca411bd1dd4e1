package validate

import (
	"fmt"

	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/render"
)

const ruleUnmatchedDeletion = "unmatched-deletion"

// deletionKey identifies a document of a patch in one cluster.
type deletionKey struct {
	cluster string
	at      schema.Position
	index   int
}

// unmatchedDeletions reports each deletion that matches on no machine of a cluster, although one of
// them has a document of its kind.
func (c *configs) unmatchedDeletions() (findings []Finding) {
	var order []deletionKey
	missed, matched := map[deletionKey]Finding{}, map[deletionKey]bool{}
	unknown, partial := map[string]bool{}, map[string]bool{}
	for n, m := range c.fleet.Machines {
		try, cluster := c.tries[n], m.Spec.ClusterRef.Name
		if try.Settings == nil {
			unknown[cluster] = true
		}
		if try.partial {
			partial[cluster] = true
		}
		for _, d := range try.Deletions(m) {
			key := deletionKey{cluster, d.Position, d.Index}
			_, known := missed[key]
			switch {
			case d.Outcome == render.Matched:
				matched[key] = true
			case d.Outcome != render.KindAbsent && !known:
				missed[key] = deletionFinding(d, m)
				order = append(order, key)
			}
		}
	}
	for _, key := range order {
		if matched[key] || unknown[key.cluster] {
			continue
		}
		f := missed[key]
		if partial[key.cluster] {
			f.doubt = mayComplete
		}
		findings = append(findings, f)
	}
	return findings
}

func deletionFinding(d render.Deletion, m *schema.TalosMachine) Finding {
	why := fmt.Sprintf("no machine has a document of that kind and name; correct the name ('ichor render %s' shows the documents), or remove the deletion", m.Metadata.Name)
	if d.Outcome == render.TooEarly {
		why = "only a later patch adds that document; move the deletion after that patch, or remove the deletion"
	}
	if d.Encrypted {
		why += fmt.Sprintf(" (document %d of the decrypted file)", d.Index+1)
	}
	return Finding{
		Rule: ruleUnmatchedDeletion, Severity: Error, Position: d.Position, Kind: schema.KindMachine, Name: m.Metadata.Name, Cluster: m.Spec.ClusterRef.Name,
		Message:     fmt.Sprintf("the '$patch: delete' for %s has no effect, because %s", printable.Text(d.Target), why),
		fingerprint: d.Fingerprint,
	}
}
