package web

import (
	"net/http"
	"runtime"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
)

// metricsHandler is /metrics. Each scrape is made from the agent's report alone, so it reads no store and no repository, and
// what is gone from the fleet is gone from the metrics.
func (s *Server) metricsHandler() http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(&collector{s})
	return promhttp.HandlerFor(registry, promhttp.HandlerOpts{ErrorHandling: promhttp.ContinueOnError, ErrorLog: metricsLog{s}})
}

// metricsLog takes what promhttp has to say.
type metricsLog struct{ server *Server }

func (l metricsLog) Println(v ...any) {
	l.server.config.Log.Error("metrics are not whole", "problem", v)
}

// collector makes metrics of a report.
type collector struct{ server *Server }

// descriptions lists every metric. It is complete once the package is initialized.
var descriptions []*prometheus.Desc

// desc declares a metric.
func desc(name, help string, labels ...string) *prometheus.Desc {
	d := prometheus.NewDesc("ichor_"+name, help, labels, nil)
	descriptions = append(descriptions, d)
	return d
}

var (
	buildMetric         = desc("build_info", "The Ichor and Go versions; always 1.", "version", "goversion")
	readyMetric         = desc("ready", "1 if Git and the state store are reachable and the holder of each lease is known.")
	gitReachableMetric  = desc("git_reachable", "1 if the last poll of the repository succeeded.")
	gitPollMetric       = desc("git_last_poll_timestamp_seconds", "Time of the last successful poll of the repository.")
	gitPollsMetric      = desc("git_polls_total", "Polls of the repository.")
	gitFetchesMetric    = desc("git_fetches_total", "Fetches from the repository, including clones.")
	gitClonesMetric     = desc("git_clones_total", "Clones of the repository.")
	leaseMetric         = desc("lease_held", "1 if this agent holds the shard's lease.", "shard")
	hooksMetric         = desc("hook_requests_total", "Git webhook requests, by result.", "result")
	deliveriesMetric    = desc("deliveries_total", "Commit statuses and notifications that were delivered or dropped, and failed attempts.", "target", "result")
	s3RequestsMetric    = desc("s3_requests_total", "S3 requests, by bucket purpose and S3 operation.", "bucket", "operation")
	clusterReadyMetric  = desc("cluster_ready", "1 if the cluster is Ready. Only the agent that manages the cluster reports it.", "cluster")
	clusterWorkedMetric = desc("cluster_pass_whole", "1 if the last reconciliation of the cluster completed.", "cluster")
	refusedMetric       = desc("cluster_revision_refused", "1 if the newest revision is refused and the cluster stays on the last good one.", "cluster")
	lastPassMetric      = desc("cluster_last_pass_timestamp_seconds", "Time of the last completed reconciliation.", "cluster")
	passesMetric        = desc("cluster_pass_duration_seconds", "Duration of reconciliations.", "cluster")
	pendingMetric       = desc("cluster_call_pending", "1 while the outcome of a call to a machine has not been observed.", "cluster")
	lockedMetric        = desc("cluster_locked", "1 while a disruptive change holds the cluster lock.", "cluster")
	needsOperatorMetric = desc("needs_operator", "1 while a cluster, machine or backup has a reason that lasts until a person acts; absent otherwise.",
		"cluster", "kind", "name", "reason", "severity")
	operationsMetric            = desc("operations", "Signed operations in the state, by phase. Paused ones need attention.", "cluster", "phase")
	operationsRefusedMoreMetric = desc("operations_refused_more", "Refused operations beyond the 100 that the state lists.", "cluster")
	operationStartedMetric      = desc("operation_started_timestamp_seconds", "Start time of the running operation.", "cluster", "operation")
	backupReadyMetric           = desc("etcd_backup_ready", "1 if the backup is Ready: its newest snapshot is recent and has no known problem.", "cluster", "backup")
	backupSuccessMetric         = desc("etcd_backup_last_success_timestamp_seconds", "Start time of the newest stored snapshot.", "cluster", "backup")
	backupFailuresMetric        = desc("etcd_backup_failures_total", "Failed backup attempts.", "cluster", "backup")
	backupSizeMetric            = desc("etcd_backup_size_bytes", "Size of the newest snapshot before encryption.", "cluster", "backup")
	backupDurationMetric        = desc("etcd_backup_duration_seconds", "Duration of the last successful backup.", "cluster", "backup")
	backupSnapshotsMetric       = desc("etcd_backup_snapshots", "Stored snapshots that the state lists (at most 500).", "cluster", "backup")
	backupDrillMetric           = desc("etcd_backup_last_drill_timestamp_seconds", "Time of the last restore drill, whether or not it passed.", "cluster", "backup")
	backupDrillPassedMetric     = desc("etcd_backup_last_drill_passed", "1 if the last restore drill passed, 0 if it failed.", "cluster", "backup")
	machineReadyMetric          = desc("machine_ready", "1 if the machine is Ready: healthy and, except in observe mode, in sync with Git.", "cluster", "machine")
	machineConditionMetric      = desc("machine_condition", "1 while a condition other than Ready applies to the machine; absent otherwise.", "cluster", "machine", "condition")
	machineReconciledMetric     = desc("machine_last_reconciled_timestamp_seconds", "Time at which the machine was last compared with Git.", "cluster", "machine")
)

// Describe is for prometheus.Collector.
func (c *collector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range descriptions {
		ch <- d
	}
}

func (c *collector) collectDeliveries(out output) {
	if c.server.config.Deliveries == nil {
		return
	}
	for _, d := range c.server.config.Deliveries() {
		out.counter(deliveriesMetric, float64(d.Delivered), d.Target, "delivered")
		out.counter(deliveriesMetric, float64(d.Failed), d.Target, "failed")
		out.counter(deliveriesMetric, float64(d.Dropped), d.Target, "dropped")
	}
}

// Collect is for prometheus.Collector.
func (c *collector) Collect(ch chan<- prometheus.Metric) {
	out := output{ch}
	from, report := c.server.reported()
	out.gauge(buildMetric, 1, c.server.config.Version, runtime.Version())
	out.counter(hooksMetric, float64(c.server.hook.accepted.Load()), "accepted")
	out.counter(hooksMetric, float64(c.server.hook.refused.Load()), "refused")
	for _, count := range c.server.config.Requests.Counts() {
		out.counter(s3RequestsMetric, float64(count.Sent), count.Bucket, count.Operation)
	}
	c.collectDeliveries(out)
	ready := true
	for _, check := range c.server.checks(report) {
		ready = ready && check.problem == ""
	}
	out.truth(readyMetric, ready)
	if report == nil {
		return
	}
	git := from.git()
	out.truth(gitReachableMetric, report.Rewound || report.Git == "" && report.Newest != nil)
	out.moment(gitPollMetric, git.LastSuccess)
	out.counter(gitPollsMetric, float64(git.Polls))
	out.counter(gitFetchesMetric, float64(git.Fetches))
	out.counter(gitClonesMetric, float64(git.Clones))
	for n, lease := range report.Leases {
		out.truth(leaseMetric, lease.Held, strconv.Itoa(n))
	}
	for _, cluster := range report.Clusters {
		// Of what another agent works for, or nobody has looked at yet, nothing is known here.
		if why := cluster.Ready.Reason; why != "Standby" && why != "Starting" {
			c.cluster(out, cluster)
		}
	}
}

// cluster gives the metrics of a cluster that this agent works for.
func (c *collector) cluster(out output, r reconcile.ClusterReport) {
	status := r.Status(c.server.config.Clock.Now())
	stale := status.Freshness != nil && status.Freshness.Stale
	collectOutcomes(out, status)
	out.truth(clusterReadyMetric, r.Ready.Status && !stale, r.Name)
	c.attention(out, reason.Status.Of(r.Ready.Reason), r.Name, "cluster", r.Name)
	out.truth(clusterWorkedMetric, !r.Blocked, r.Name)
	out.moment(lastPassMetric, r.Passes.LastWhole, r.Name)
	out.summary(passesMetric, r.Passes.Count, r.Passes.Spent, r.Name)
	if r.State == nil {
		return
	}
	out.truth(refusedMetric, r.State.Revision.Refused != nil, r.Name)
	out.truth(pendingMetric, len(r.State.Intents()) > 0, r.Name)
	out.truth(lockedMetric, r.State.Lock != nil, r.Name)
	c.operationsOf(out, r)
	collectUpgrade(out, r.Name, r.State)
	collectGates(out, r.Name, r.State)
	collectEtcd(out, r)
	collectLifecycle(out, r.Name, r.State)
	for name, b := range r.State.Backups {
		c.backup(out, b, r.Name, name)
		c.attention(out, reason.Backup.Of(readout.Of(b.Ready).Reason), r.Name, "backup", name)
	}
	for name, m := range r.State.Machines {
		out.truth(machineReadyMetric, readout.Of(m.Ready).Status && !stale, r.Name, name)
		c.attention(out, reason.Status.Of(readout.Of(m.Ready).Reason), r.Name, "machine", name)
		for _, condition := range readout.All(m.Conditions) {
			if condition.Status {
				out.gauge(machineConditionMetric, 1, r.Name, name, condition.Type)
				c.attention(out, reason.Condition.Of(condition.Type), r.Name, "condition", name)
			}
		}
		compared := r.Compared[name]
		if m.LastReconciled.After(compared) {
			compared = m.LastReconciled
		}
		out.moment(machineReconciledMetric, compared, r.Name, name)
	}
}

// attention reports a reason if it needs a person.
func (c *collector) attention(out output, info reason.Info, cluster, kind, name string) {
	if info.Is(reason.NeedsOperator) {
		out.gauge(needsOperatorMetric, 1, cluster, kind, name, info.Name, info.Severity.String())
	}
}

// operationsOf counts a cluster's operations, in every phase, so that an alert sees a phase that becomes empty.
func (c *collector) operationsOf(out output, r reconcile.ClusterReport) {
	counts := map[clusterstate.OperationPhase]int{}
	for _, op := range r.State.Operations {
		counts[op.Phase]++
		if op.Phase == clusterstate.OperationRunning || op.Phase == clusterstate.OperationShutDown {
			out.moment(operationStartedMetric, op.StartedAt, r.Name, op.Name)
		}
	}
	for _, phase := range clusterstate.OperationPhases() {
		out.gauge(operationsMetric, float64(counts[phase]), r.Name, string(phase))
	}
	out.gauge(operationsRefusedMoreMetric, float64(r.State.RefusedMore), r.Name)
}

// backup gives the metrics of one TalosEtcdBackup. What never was is left out.
func (c *collector) backup(out output, b *clusterstate.BackupState, labels ...string) {
	out.truth(backupReadyMetric, readout.Of(b.Ready).Status, labels...)
	out.moment(backupSuccessMetric, b.LastSuccess, labels...)
	out.counter(backupFailuresMetric, float64(b.Failures), labels...)
	if took, err := time.ParseDuration(b.LastDuration); err == nil {
		out.gauge(backupDurationMetric, took.Seconds(), labels...)
	}
	available := b.Available()
	out.gauge(backupSnapshotsMetric, float64(len(available)), labels...)
	if len(available) > 0 {
		out.gauge(backupSizeMetric, float64(available[0].Size), labels...)
	}
	if b.Drill != nil {
		out.moment(backupDrillMetric, b.Drill.At, labels...)
		out.truth(backupDrillPassedMetric, b.Drill.Passed, labels...)
	}
}

// output writes metrics. What can't be one is reported as such by the registry, and takes no other with it.
type output struct{ ch chan<- prometheus.Metric }

func (o output) send(d *prometheus.Desc, kind prometheus.ValueType, value float64, labels []string) {
	metric, err := prometheus.NewConstMetric(d, kind, value, clean(labels)...)
	if err != nil {
		metric = prometheus.NewInvalidMetric(d, err)
	}
	o.ch <- metric
}

func (o output) gauge(d *prometheus.Desc, value float64, labels ...string) {
	o.send(d, prometheus.GaugeValue, value, labels)
}

func (o output) counter(d *prometheus.Desc, value float64, labels ...string) {
	o.send(d, prometheus.CounterValue, value, labels)
}

func (o output) truth(d *prometheus.Desc, is bool, labels ...string) {
	value := 0.0
	if is {
		value = 1
	}
	o.gauge(d, value, labels...)
}

// moment leaves out what never was: an alert on an age would else be about 1970.
func (o output) moment(d *prometheus.Desc, at time.Time, labels ...string) {
	if !at.IsZero() {
		o.gauge(d, float64(at.UnixMilli())/1000, labels...)
	}
}

func (o output) summary(d *prometheus.Desc, count uint64, sum time.Duration, labels ...string) {
	metric, err := prometheus.NewConstSummary(d, count, sum.Seconds(), nil, clean(labels)...)
	if err != nil {
		metric = prometheus.NewInvalidMetric(d, err)
	}
	o.ch <- metric
}

// clean makes labels out of whatever a name is.
func clean(labels []string) []string {
	return xslices.Map(labels, printable.Text)
}
