package talos

import (
	"context"
	"fmt"
	"strings"
	"time"
)

const uptimePath = "/proc/uptime"

// bootedAt returns when the machine booted. It uses the uptime, because the machine's own clock may be
// wrong, especially after a power cut. A connection never spans two boots, so one read is enough.
func (l *look) bootedAt(ctx context.Context, admin *Session) (time.Time, error) {
	kept := l.cache()
	now := l.client.clock.Now()
	if known := kept.bootedAt.Load(); known != nil {
		// The difference is monotonic, so the result follows a correction of this host's clock.
		return now.Add(known.Sub(now)), nil
	}
	text, err := readFile(ctx, admin.machine, uptimePath, 256)
	if err != nil {
		return time.Time{}, err
	}
	seconds, _, _ := strings.Cut(text, " ")
	uptime, err := time.ParseDuration(seconds + "s")
	if err != nil {
		return time.Time{}, fmt.Errorf("parsing %s: %w", uptimePath, err)
	}
	at := now.Add(-uptime)
	kept.bootedAt.Store(&at)
	return at, nil
}
