package operation

import "time"

const (
	// Retention is how long an operation is remembered after it has expired. The state then drops its
	// record, the agent ignores its file, and the file may leave Git.
	Retention = 30 * 24 * time.Hour
	// clockAllowance is how far the clock that has dated a file may differ from the reader's.
	clockAllowance = 24 * time.Hour
)

// Forgotten reports whether the retention of an operation that expires at a time has ended.
func Forgotten(expiresAt, now time.Time) bool { return now.After(expiresAt.Add(Retention)) }

// OldestRunnable returns a time before which no operation was submitted that can still start.
func OldestRunnable(now time.Time) time.Time { return now.Add(-maxLife - clockAllowance) }

// OldestRemembered returns a time before which only forgotten operations were submitted.
func OldestRemembered(now time.Time) time.Time { return OldestRunnable(now).Add(-Retention) }
