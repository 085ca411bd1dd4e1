package discovery

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/author/addresses"
	"ichor.maesh.dev/talos"
)

func TestAnAddressIsAskedOnceMoreWhereItMayAnswerYet(t *testing.T) {
	found := Probe{Observation: talos.Observation{Mode: talos.ModeMaintenance, UUID: "4c4c4544-0039-4a10-8033-000000000001"}}
	for name, test := range map[string]struct {
		first Probe
		asked int
	}{
		"a machine in maintenance mode is found at once":    {found, 1},
		"one that was too busy to tell its UUID":            {Probe{Observation: talos.Observation{Mode: talos.ModeMaintenance, Problem: "reading its UUID: no answer"}}, 2},
		"one whose port is open and that told nothing":      {Probe{Observation: talos.Observation{Problem: "10.0.0.1 can't be reached at 10.0.0.1:50000: no answer within 4s"}}, 2},
		"one that took no connection in time":               {Probe{Port: PortTimedOut}, 2},
		"a port that is closed":                             {Probe{Port: PortClosed}, 1},
		"a machine that is configured already":              {Probe{Observation: talos.Observation{Problem: "10.0.0.1 can't be reached at 10.0.0.1:50000: rejected", ClientCertificateRequired: true}}, 1},
		"a machine that answers as one that was configured": {Probe{Observation: talos.Observation{Mode: talos.ModeConfigured}}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			var mu sync.Mutex
			asked := map[string]int{}
			answers, _, err := Scan{Timeout: time.Second, Parallel: 4, Progress: noProgress}.AskTwice(t.Context(), []addresses.Address{{Text: "10.0.0.1"}, {Text: "10.0.0.2"}}, func(address string) Probe {
				mu.Lock()
				defer mu.Unlock()
				if asked[address]++; address == "10.0.0.1" && asked[address] == 1 {
					return test.first
				}
				return found
			})
			require.NoError(t, err)
			require.Equal(t, map[string]int{"10.0.0.1": test.asked, "10.0.0.2": 1}, asked)
			if test.asked == 2 {
				require.Equal(t, found, answers[0])
			}
			looks := []Probe{test.first, found}
			asked["alone"] = 0
			alone := RetryOnce(func() Probe { asked["alone"]++; return looks[asked["alone"]-1] })
			require.Equal(t, looks[test.asked-1], alone)
			require.Equal(t, test.asked, asked["alone"])
		})
	}
}

func TestTheSilentOfANetworkAreAskedOnceMoreWhereThereIsTime(t *testing.T) {
	for name, test := range map[string]struct {
		addresses, parallel int
		timeout             time.Duration
		times               int
	}{
		"a /20":                                {4094, 64, 2 * time.Second, 2},
		"a /19":                                {8190, 64, 2 * time.Second, 1},
		"a /19, of which more are asked":       {8190, 128, 2 * time.Second, 2},
		"a /16":                                {65534, 64, 2 * time.Second, 1},
		"a /16, of which as many as may be":    {65534, 1024, 2 * time.Second, 2},
		"a /22 whose addresses are given 15 s": {1022, 64, 15 * time.Second, 1},
	} {
		t.Run(name, func(t *testing.T) {
			list := make([]addresses.Address, test.addresses)
			for i := range list {
				list[i].Text = fmt.Sprintf("10.0.%d.%d", i/256, i%256)
			}
			list[7].Named = true
			var mu sync.Mutex
			asked := map[string]int{}
			scan := Scan{Timeout: test.timeout, Parallel: test.parallel, Progress: noProgress}
			_, once, err := scan.AskTwice(t.Context(), list, func(address string) Probe {
				mu.Lock()
				defer mu.Unlock()
				asked[address]++
				if address == "10.0.0.9" {
					return Probe{Observation: talos.Observation{Problem: "the connection broke"}}
				}
				return Probe{Port: PortTimedOut}
			})
			require.NoError(t, err)
			require.Equal(t, test.times == 1, once)
			require.Len(t, asked, len(list))
			for address, times := range asked {
				want := test.times
				if address == "10.0.0.7" || address == "10.0.0.9" {
					want = 2 // it was named, or took a connection
				}
				require.Equal(t, want, times, address)
			}
		})
	}
}

func noProgress(done <-chan struct{}, _ *atomic.Int64, _ int, _ string) <-chan struct{} { return done }
