package schema

import (
	"errors"
	"fmt"
	"sync"
	"time"
	_ "time/tzdata" // The container image has no zoneinfo.
)

// maxFreezes bounds the search for the next time at which work may start.
const maxFreezes = 100

// Freeze is a period in which no change starts. Rollbacks, reverts, signed operations, new machines and backups continue.
type Freeze struct {
	// From is when the freeze starts, with a UTC offset ("2026-12-20T00:00:00+01:00").
	From time.Time `json:"from"`
	// To is when it ends.
	To time.Time `json:"to"`
	// Reason is shown in the status.
	Reason string `json:"reason,omitempty" is:"line"`
}

// Location returns the window's time zone.
func (w Window) Location() (*time.Location, error) { return loadZone(w.Timezone) }

// zones caches the zones that exist, because each load reads a file.
var zones sync.Map

func loadZone(name string) (*time.Location, error) {
	if zone, known := zones.Load(name); known {
		return zone.(*time.Location), nil
	}
	zone, err := time.LoadLocation(name)
	if err != nil || name == "Local" { // The local zone differs between agents.
		return nil, errors.New("it must be an IANA time zone, such as Europe/Berlin")
	}
	zones.Store(name, zone)
	return zone, nil
}

func (d *decoder) checkFreezes(freezes []Freeze) {
	if len(freezes) > maxFreezes {
		d.problem(d.at("spec.rollout.freezes"), "spec.rollout.freezes has %d entries, and the limit is %d; remove those that are over", len(freezes), maxFreezes)
	}
	for i, f := range freezes {
		if at := fmt.Sprintf("spec.rollout.freezes[%d].to", i); !f.To.IsZero() && !f.To.After(f.From) {
			d.problem(d.at(at), "%s is not after from; set it to the time at which work may resume", at)
		}
	}
}
