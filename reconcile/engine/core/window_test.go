package core

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

func utc(text string) time.Time {
	t, err := time.Parse("2006-01-02 15:04", text)
	if err != nil {
		panic(err)
	}
	return t
}

func calendarWait(rollout schema.RolloutSpec, now, latest time.Time) string {
	in := &Input{Now: now, Cluster: Cluster{Object: &schema.TalosCluster{Spec: schema.ClusterSpec{Rollout: rollout}}}}
	_, what := in.CalendarWait(&clusterstate.State{Latest: latest})
	return display.Text(what)
}

func TestCalendarWait_TimeZones(t *testing.T) {
	for name, c := range map[string]struct {
		zone, schedule string
		duration       time.Duration
		// The window is closed at from, and is next open from opens to closes. All are in UTC.
		from, opens, closes string
	}{
		"no zone":                {"", "30 2 * * *", time.Hour, "2027-03-28 00:00", "2027-03-28 02:30", "2027-03-28 03:30"},
		"summer":                 {"Europe/Berlin", "0 2 * * *", time.Hour, "2027-07-01 12:00", "2027-07-02 00:00", "2027-07-02 01:00"},
		"skipped hour":           {"Europe/Berlin", "30 2 * * *", time.Hour, "2027-03-27 12:00", "2027-03-28 01:00", "2027-03-28 02:00"},
		"repeated hour":          {"Europe/Berlin", "30 2 * * *", 20 * time.Minute, "2027-10-30 12:00", "2027-10-31 00:30", "2027-10-31 00:50"},
		"not twice":              {"Europe/Berlin", "30 2 * * *", 20 * time.Minute, "2027-10-31 01:10", "2027-11-01 01:30", "2027-11-01 01:50"},
		"spans midnight, change": {"America/New_York", "0 22 * * SAT", 6 * time.Hour, "2027-03-13 00:00", "2027-03-14 03:00", "2027-03-14 09:00"},
		"skipped midnight":       {"America/Santiago", "0 0 * * SUN", time.Hour, "2027-09-04 00:00", "2027-09-05 04:00", "2027-09-05 05:00"},
		"skipped half hour":      {"Australia/Lord_Howe", "15 2 * * SUN", time.Hour, "2027-10-01 00:00", "2027-10-02 15:30", "2027-10-02 16:30"},
		"repeated half hour":     {"Australia/Lord_Howe", "45 1 * * SUN", 10 * time.Minute, "2027-04-03 14:56", "2027-04-10 15:15", "2027-04-10 15:25"},
		"local weekday":          {"Pacific/Kiritimati", "0 2 * * SAT", time.Hour, "2027-01-01 00:00", "2027-01-01 12:00", "2027-01-01 13:00"},
		"end of a leap year":     {"Europe/Berlin", "0 0 1 1 *", time.Hour, "2040-12-31 12:00", "2040-12-31 23:00", "2041-01-01 00:00"},
	} {
		t.Run(name, func(t *testing.T) {
			rollout := schema.RolloutSpec{Reboots: schema.RebootsWindow, Windows: []schema.Window{{Schedule: c.schedule, Duration: schema.Duration(c.duration), Timezone: c.zone}}}
			wait := func(now time.Time) string { return calendarWait(rollout, now, time.Time{}) }
			want := "a maintenance window (the next opens at " + c.opens + "Z)"
			require.Equal(t, want, wait(utc(c.from)))
			require.Equal(t, want, wait(utc(c.opens).Add(-time.Nanosecond)))
			require.Empty(t, wait(utc(c.opens)))
			require.Empty(t, wait(utc(c.closes).Add(-time.Nanosecond)))
			require.NotEmpty(t, wait(utc(c.closes)))
		})
	}
}

func TestCalendarWait_Freezes(t *testing.T) {
	rollout := schema.RolloutSpec{Freezes: []schema.Freeze{
		{From: utc("2027-01-03 00:00"), To: utc("2027-01-04 03:00")},
		{From: utc("2026-12-20 00:00"), To: utc("2027-01-03 00:00"), Reason: "holidays"},
	}}
	wait := func(now, latest string) string { return calendarWait(rollout, utc(now), utc(latest)) }
	const holidays = `, after the freeze "holidays" from 2026-12-20 00:00Z to 2027-01-03 00:00Z)`
	require.Empty(t, wait("2026-12-19 23:59", "2026-12-19 23:59"))
	const exit = "; to continue earlier, shorten the freeze in spec.rollout.freezes"
	require.Equal(t, "the end of a freeze (work resumes at 2027-01-04 03:00Z"+holidays+exit, wait("2026-12-20 00:00", "2026-12-01 00:00"))
	require.Contains(t, wait("2026-12-19 23:59", "2026-12-20 00:00"), holidays, "the last writer's clock counts too")
	require.Contains(t, wait("2026-12-01 00:00", "2026-12-21 00:00"), "cannot tell whether one applies")
	require.Empty(t, wait("2027-01-04 03:00", "2027-01-04 03:00"))

	rollout.Reboots, rollout.Windows = schema.RebootsWindow, []schema.Window{{Schedule: "0 2 * * *", Duration: schema.Duration(2 * time.Hour)}}
	require.Equal(t, "a maintenance window (the next opens at 2027-01-04 03:00Z"+holidays, wait("2026-12-19 12:00", "2026-12-01 00:00"))

	rollout = schema.RolloutSpec{}
	require.Empty(t, wait("2026-12-01 00:00", "2026-12-21 00:00"), "without windows and freezes, the clock does not matter")
}

// oracleWindow is a window whose schedule the oracle can match without a cron parser.
type oracleWindow struct {
	zone                  *time.Location
	minute, hour, weekday int // -1 matches all
	minutes               int
}

// mark watches the zone's clock minute by minute. The window opens when the clock first reaches or
// passes a matching reading.
func (w oracleWindow) mark(begin time.Time, open []bool) {
	matches := func(want, is int) bool { return want < 0 || want == is }
	var highest time.Time
	for n := range open {
		local := begin.Add(time.Duration(n) * time.Minute).In(w.zone)
		reading := time.Date(local.Year(), local.Month(), local.Day(), local.Hour(), local.Minute(), 0, 0, time.UTC)
		if n == 0 {
			highest = reading
		}
		for highest.Before(reading) {
			highest = highest.Add(time.Minute)
			if matches(w.minute, highest.Minute()) && matches(w.hour, highest.Hour()) && matches(w.weekday, int(highest.Weekday())) {
				for m := n; m < min(n+w.minutes, len(open)); m++ {
					open[m] = true
				}
			}
		}
	}
}

func TestCalendarWait_MatchesOracle(t *testing.T) {
	const day = 24 * 60
	// Each zone has a day on which its clock changes, except the last two.
	changes := [][2]string{
		{"Europe/Berlin", "2027-03-28"}, {"Europe/Berlin", "2027-10-31"}, {"Europe/Dublin", "2044-10-30"}, {"America/New_York", "2027-03-14"},
		{"America/New_York", "2027-11-07"}, {"Australia/Lord_Howe", "2027-04-04"}, {"Australia/Lord_Howe", "2027-10-03"},
		{"America/Santiago", "2027-04-04"}, {"America/Santiago", "2027-09-05"}, {"America/Havana", "2027-11-07"}, {"Pacific/Chatham", "2027-09-26"},
		{"Antarctica/Troll", "2027-03-28"}, {"Antarctica/Troll", "2027-10-31"}, {"Pacific/Apia", "2011-12-30"},
		{"Asia/Kathmandu", "2028-02-29"}, {"", "2027-03-28"},
	}
	cronField := func(n int) string {
		if n < 0 {
			return "*"
		}
		return fmt.Sprint(n)
	}
	seen := map[bool]int{}
	for seed := range uint64(6 * len(changes)) {
		random, change := rand.New(rand.NewPCG(seed, 1)), changes[int(seed)%len(changes)]
		pick := func(values ...int) int { return values[random.IntN(len(values))] }
		zone, err := time.LoadLocation(change[0])
		require.NoError(t, err)
		begin, open := utc(change[1]+" 00:00").AddDate(0, 0, -4), make([]bool, 18*day)
		at := func(minute int) time.Time { return begin.Add(time.Duration(minute) * time.Minute) }

		var rollout schema.RolloutSpec
		for range pick(0, 1, 1, 1, 1, 2) {
			w := oracleWindow{zone, pick(0, 0, 15, 30, 45, 59, -1), pick(0, 1, 1, 2, 2, 2, 3, 23, -1), pick(-1, -1, 0, 0, 5, 6), pick(1, 20, 45, 60, 240, 30*60)}
			w.mark(begin, open)
			rollout.Reboots, rollout.Windows = schema.RebootsWindow, append(rollout.Windows, schema.Window{Timezone: change[0],
				Schedule: cronField(w.minute) + " " + cronField(w.hour) + " * * " + cronField(w.weekday), Duration: schema.Duration(w.minutes) * schema.Duration(time.Minute)})
		}
		for n := range open {
			open[n] = open[n] || rollout.Windows == nil
		}
		for range pick(0, 0, 1, 3) {
			from := 2*day + random.IntN(3*day)
			to := from + 1 + random.IntN(pick(120, 2*day))
			clear(open[from:to])
			rollout.Freezes = append(rollout.Freezes, schema.Freeze{From: at(from).In(zone), To: at(to)})
		}

		// Check both sides of every edge, and a sample of the other minutes.
		for n := 2 * day; n < 6*day; n++ {
			if open[n] == open[n-1] && open[n] == open[n+1] && random.IntN(25) > 0 {
				continue
			}
			next := n
			for !open[next] {
				next++
			}
			got := calendarWait(rollout, at(n).Add(time.Duration(pick(0, random.IntN(60_000)))*time.Millisecond), time.Time{})
			if seen[open[n]]++; open[n] {
				require.Empty(t, got, "seed %d at %s: %+v", seed, at(n), rollout)
			} else {
				require.Contains(t, got, " at "+at(next).Format("2006-01-02 15:04Z"), "seed %d at %s: %+v", seed, at(n), rollout)
			}
		}
	}
	t.Logf("%d open and %d closed times", seen[true], seen[false])
	require.Greater(t, min(seen[true], seen[false]), 3000)
}
