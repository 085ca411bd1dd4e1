package reconcile

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/statefile"
)

// jobResultLife is well below the hour after which Talos deletes an unused image.
const jobResultLife = 30 * time.Minute

// jobs runs a cluster's background calls and keeps their results.
type jobs struct {
	group sync.WaitGroup
	// awaited is set while the last decision lacked a result.
	awaited bool

	mu    sync.Mutex
	byKey map[jobKey]*job
}

type jobKey struct {
	kind                                           core.ActionKind
	machine, boot, image, digest, operation, nonce string
	attempt                                        int
}

func jobKeyOf(a core.Action) jobKey {
	return jobKey{a.Kind, a.Machine, a.Boot, a.Image, a.Digest, a.Operation, a.Nonce, a.Attempt}
}

type job struct {
	result core.JobResult
	ended  statefile.Instant
	// life is how long the result counts.
	life time.Duration
	// cancel is set while the job runs.
	cancel context.CancelFunc
}

// results returns the results as of now, so that they do not change during a decision.
func (j *jobs) results(now statefile.Instant) func(core.Action) core.JobResult {
	j.mu.Lock()
	defer j.mu.Unlock()
	results := make(map[jobKey]core.JobResult, len(j.byKey))
	for key, one := range j.byKey {
		if one.cancel == nil && now.Passed(one.ended) >= one.life {
			delete(j.byKey, key)
		} else {
			results[key] = one.result
		}
	}
	return func(a core.Action) core.JobResult { return results[jobKeyOf(a)] }
}

// stop cancels all jobs and forgets their results.
func (j *jobs) stop() {
	j.mu.Lock()
	for _, one := range j.byKey {
		if one.cancel != nil {
			one.cancel()
		}
	}
	j.byKey, j.awaited = nil, false
	j.mu.Unlock()
	j.group.Wait()
}

// startJobs starts the jobs of a stored plan, except those that run or failed a moment ago.
func (cs *callSender) startJobs(ctx context.Context, plan core.Plan, in core.Input) error {
	j := &cs.jobs
	j.mu.Lock()
	defer j.mu.Unlock()
	j.awaited = false
	for key, one := range j.byKey {
		// These must not continue into a pause or a restore, or apply outdated manifests.
		if (key.kind == core.ActSyncManifests || key.kind == core.ActCreateManifests) && !slices.ContainsFunc(plan.Jobs, func(a core.Action) bool { return jobKeyOf(a) == key }) {
			if delete(j.byKey, key); one.cancel != nil {
				one.cancel()
			}
		}
	}
	for _, action := range plan.Jobs {
		one := cmp.Or(j.byKey[jobKeyOf(action)], &job{})
		ended := one.result.Done || one.result.Failure != ""
		pause, life := 12*cs.timing.Retry, jobResultLife
		switch {
		case core.Polled(action):
			pause = core.PollInterval(cs.timing)
			life = 2 * pause
		case one.result.Output == core.JobWaiting:
			pause = cs.timing.Retry
		}
		j.awaited = j.awaited || !ended
		if one.cancel != nil || ended && cs.clocks.Now().Passed(one.ended) < pause {
			continue
		}
		call, err := cs.call(in.Cluster, action, in, plan.Next)
		if err != nil {
			return err
		}
		if j.byKey == nil {
			j.byKey = map[jobKey]*job{}
		}
		running, cancel := context.WithCancel(ctx)
		j.byKey[jobKeyOf(action)], one.cancel = one, cancel
		g := cs.gate()
		g.Kubernetes, _ = cs.kube.client(ctx, in.Cluster) // The gate reports a missing client.
		j.group.Go(func() {
			defer cancel()
			result := runJob(running, g, call)
			j.mu.Lock()
			defer j.mu.Unlock()
			*one = job{result: result, ended: g.Clocks.Now(), life: life}
			if result.Done {
				cs.poke()
			}
		})
	}
	return nil
}

func runJob(ctx context.Context, g *gate.Gate, call gate.Call) (result core.JobResult) {
	defer g.Scrubber.Recover(func(text string) { result.Failure = text })
	call.Output = &result.Output
	switch err := g.Do(ctx, call); {
	case err == nil:
		result.Done = true
	case !errors.Is(err, gate.ErrRefused): // A refusal says nothing about the job.
		result.Failure = g.Scrubber.Text(err.Error())
	}
	return result
}

// awaitsJobs reports whether the last decision lacked the result of a job.
func (cs *callSender) awaitsJobs() bool { return cs.jobs.awaited }

func (cs *callSender) jobResults() func(core.Action) core.JobResult {
	return cs.jobs.results(cs.clocks.Now())
}

func (cs *callSender) stopJobs() { cs.jobs.stop() }
