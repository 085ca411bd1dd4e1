package disaster

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/kube/storage"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/render"
)

func TestWipes_CountsLostMachinesAsGone(t *testing.T) {
	configured := func(data fact.Fact, dedicated string) recovery.Seen {
		return recovery.Seen{Observation: talos.Observation{
			Mode: talos.ModeConfigured, Etcd: talos.EtcdObservation{Data: data}, Installation: render.Installation{Dedicated: dedicated},
		}}
	}
	r := &Recovery{Options: Options{Without: []string{"off"}}}
	extents := map[string]storage.Extent{}
	for _, wipe := range r.wipes(map[string]recovery.Seen{
		"survivor": configured(fact.Yes, ""), "partition": configured(fact.Yes, "ETCD"), "unnamed": configured(fact.Yes, ""),
		"empty": configured(fact.No, ""), "new": {Observation: talos.Observation{Mode: talos.ModeMaintenance}},
	}, []string{"survivor", "partition", "empty"}) {
		extents[wipe.Hostname] = wipe.Extent
	}
	require.Equal(t, map[string]storage.Extent{
		"survivor": storage.Ephemeral, "partition": storage.EtcdOnly, "empty": storage.Gone, "new": storage.Gone, "off": storage.Gone,
	}, extents)
}
