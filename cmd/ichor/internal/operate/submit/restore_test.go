package submit

import (
	"bytes"
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/talos"
)

// scriptedObserver returns each machine's observations in order and repeats the last.
type scriptedObserver struct {
	mu    sync.Mutex
	tells map[string][]talos.Observation
	asked map[string]int
}

func (m *scriptedObserver) Observe(_ context.Context, target talos.Target) talos.Observation {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.asked[target.Name]++
	told := m.tells[target.Name]
	if len(told) > 1 {
		m.tells[target.Name] = told[1:]
	}
	return told[0]
}

func TestObserveWithRetry(t *testing.T) {
	whole := talos.Observation{Mode: talos.ModeConfigured, BootID: "whole"}
	partly := talos.Observation{Mode: talos.ModeConfigured, BootID: "partly", Problem: "reading its etcd: no answer in time"}
	none := talos.Observation{Problem: "no answer in time"}
	for name, test := range map[string]struct {
		tells []talos.Observation
		asked int
		want  talos.Observation
	}{
		"it tells all at once":                   {[]talos.Observation{whole}, 1, whole},
		"it answers the second time":             {[]talos.Observation{none, whole}, 2, whole},
		"it tells the rest the second time":      {[]talos.Observation{partly, whole}, 2, whole},
		"it never answers":                       {[]talos.Observation{none}, 2, none},
		"it told a part, and then nothing":       {[]talos.Observation{partly, none}, 2, partly},
		"it told nothing, and a part of it then": {[]talos.Observation{none, partly}, 2, partly},
	} {
		t.Run(name, func(t *testing.T) {
			var out bytes.Buffer
			p := &preparer{Sources: Sources{Scrubber: scrub.New(), Warn: func(message string) { fmt.Fprintln(&out, message) }}}
			machines := &scriptedObserver{tells: map[string][]talos.Observation{"cp-1": {whole}, "cp-2": test.tells}, asked: map[string]int{}}
			got := p.observeWithRetry(t.Context(), machines, []talos.Target{{Name: "cp-1"}, {Name: "cp-2"}})
			require.Equal(t, map[string]talos.Observation{"cp-1": whole, "cp-2": test.want}, got)
			require.Equal(t, map[string]int{"cp-1": 1, "cp-2": test.asked}, machines.asked)
			if test.asked == 2 {
				require.Equal(t, "incomplete response from cp-2; retrying once\n", out.String())
			} else {
				require.Empty(t, out.String())
			}
		})
	}
}
