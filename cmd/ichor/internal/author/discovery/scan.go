package discovery

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"ichor.maesh.dev/cmd/ichor/internal/author/addresses"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
)

// Scan probes many addresses.
type Scan struct {
	// Parallel is the number of addresses to probe at once, and Timeout the connection timeout of each.
	Parallel int
	Timeout  time.Duration
	// Progress reports on one round until done is closed, and then closes the channel that it returns.
	Progress func(done <-chan struct{}, asked *atomic.Int64, all int, again string) <-chan struct{}
}

// againAtMost is how long it may take to ask those once more that took no connection. In a large network most are nobody's, and each takes the whole
// timeout; by default there is time for a /20.
const againAtMost = 3 * time.Minute

// Duration is how long it takes to ask addresses that all are silent.
func (s Scan) Duration(silent int) time.Duration {
	return time.Duration((silent+s.Parallel-1)/s.Parallel) * s.Timeout
}

// AskTwice asks every address, and those once more that a busy machine or network may have kept from answering. It says whether those of a network that
// took no connection were asked only once, since there are so many of them.
func (s Scan) AskTwice(ctx context.Context, list []addresses.Address, ask func(address string) Probe) (answers []Probe, once bool, err error) {
	answers = make([]Probe, len(list))
	all := make([]int, len(list))
	for i := range all {
		all[i] = i
	}
	if err := s.askEach(ctx, list, all, "", answers, ask); err != nil {
		return nil, false, err
	}
	silent := func(i int) bool { return answers[i].Port == PortTimedOut && !list[i].Named }
	due := slices.DeleteFunc(slices.Clone(all), func(i int) bool { return !shouldRetry(answers[i]) })
	count := xslices.Count(due, silent)
	if once = s.Duration(count) > againAtMost; once {
		due = slices.DeleteFunc(due, silent)
	}
	return answers, once, s.askEach(ctx, list, due, " (retry)", answers, ask)
}

// askEach asks those of a list that are due, and says how far it is.
func (s Scan) askEach(ctx context.Context, list []addresses.Address, due []int, again string, answers []Probe, ask func(address string) Probe) error {
	var asked atomic.Int64
	done := make(chan struct{})
	reported := s.Progress(done, &asked, len(due), again)
	var group errgroup.Group
	group.SetLimit(s.Parallel)
	for _, i := range due {
		if ctx.Err() != nil {
			break
		}
		group.Go(func() error {
			answers[i] = ask(list[i].Text)
			asked.Add(1)
			return nil
		})
	}
	_ = group.Wait()
	close(done)
	<-reported
	if ctx.Err() != nil {
		return failure.New(fmt.Errorf("interrupted after probing %d of %s%s", asked.Load(), plural.Of(len(due), "address", "addresses"), again), "")
	}
	return nil
}
