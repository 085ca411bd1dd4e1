package soak

import (
	"fmt"
	"strings"
	"time"
)

// longestIdle exceeds a step's deadline of 20 minutes, followed by the 20 that a run waits for a fault.
const longestIdle = 45 * time.Minute

// idleWatch requires that a foreground run ends if it has no effect and the world does not change.
// It looks only at the model, and not at what the run reports.
type idleWatch struct {
	w     *World
	p     *process
	world string
	since time.Time
}

// check is called after each pass of the run.
func (i *idleWatch) check() {
	i.w.mu.Lock()
	defer i.w.mu.Unlock()
	if world := i.describeWorld(); world != i.world {
		i.world = world
		i.since = time.Now()
	}
	if idle := time.Since(i.since); idle > i.w.scaled(longestIdle) {
		i.w.monitor.violate(ruleEndlessWait, "apply: %s has been idle for %s", i.p.id, idle.Truncate(time.Second))
		i.since = time.Now()
	}
}

func (i *idleWatch) describeWorld() string {
	var text strings.Builder
	fmt.Fprintln(&text, i.p.thawed, time.Now().Before(i.p.thawed))
	for _, c := range i.w.clusters {
		text.WriteString(describeCluster(c))
	}
	return text.String()
}

// describeCluster changes with each effect on the model.
func describeCluster(c *cluster) string {
	var text strings.Builder
	fmt.Fprintln(&text, len(c.Journal))
	for _, m := range c.Machines {
		fmt.Fprintln(&text, m.Powered, m.Stage, m.Since, cordonedUnsigned(m))
	}
	return text.String()
}
