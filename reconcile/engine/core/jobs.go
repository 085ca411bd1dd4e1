package core

import "time"

// A job is a slow, idempotent call, such as an image pull. The agent runs it in the background and
// keeps its result only in memory, so the next agent repeats it.

// JobResult is the latest result of a job. It is zero until the first attempt has ended.
type JobResult struct {
	Done bool
	// Failure is set if the last attempt failed. The job is retried while decisions request it.
	Failure string
	// Output is what the call returned, such as the name of a pulled image.
	Output string
}

// JobWaiting is the Output of a failed job whose cause is expected to go away soon.
const JobWaiting = "waiting"

// Polled reports whether a job only observes, and is repeated after each PollInterval whatever its result.
func Polled(job Action) bool { return job.Kind == ActPreviewDrain }

// PollInterval is five minutes by default.
func PollInterval(t Timing) time.Duration { return t.ComeBack / 2 }

// SetJobResults provides the results that Job returns.
func (in *Input) SetJobResults(result func(Action) JobResult) { in.jobResult = result }

// LastJobResult returns the result of a job without requesting it.
func (in *Input) LastJobResult(job Action) JobResult {
	if in.jobResult == nil {
		return JobResult{}
	}
	return in.jobResult(job)
}

// Job returns the result of a job, and requests the job unless it is done and not polled.
func (in *Input) Job(job Action) JobResult {
	result := in.LastJobResult(job)
	if !result.Done || Polled(job) {
		in.jobs = append(in.jobs, job)
	}
	return result
}

// RequestedJobs returns the jobs that Job has requested.
func (in *Input) RequestedJobs() []Action { return in.jobs }
