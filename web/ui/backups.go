package ui

import (
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

const snapshotsPerPage = 10

type backupView struct {
	Name, Message, Destination, LastError string
	Remedies                              []remedy.Remedy
	Status                                badge
	Suspended                             bool
	// Cron is the schedule, and Schedule describes it if it is a common one.
	Cron, Schedule, DrillCron, Retention string
	Next, LastSuccess, LastAttempt       instant
	// NoNext is why the schedule is not followed, or empty.
	NoNext                      string
	Failures                    int
	Drill                       *status.Drill
	DrillAt                     instant
	LastRequest, PendingRequest *requestView

	Actions   []actionLink
	Chart     *chart
	Snapshots []snapshotRow
	Pager     pager
}

type requestView struct {
	Name, URL, Signer string
	Status            badge
	At                instant
}

type snapshotRow struct {
	status.SnapshotStatus
	Backup  string
	Taken   instant
	Restore []actionLink
}

func (s *Site) backupsPage(p *page, r *http.Request, c *status.ClusterStatus) {
	var views []backupView
	for n := range c.Backups {
		b := &c.Backups[n]
		v := newBackupView(c, b, p.now)
		var shown []status.SnapshotStatus
		shown, v.Pager = paginate(b.Snapshots, snapshotsPerPage, r.URL.Query(), "page"+strconv.Itoa(n+1))
		for _, snapshot := range shown {
			row := snapshotRow{SnapshotStatus: snapshot, Taken: parseInstant(snapshot.Time, p.now)}
			if !snapshot.Unavailable {
				row.Restore = offeredByID(subject{cluster: c}, string(schema.OperationEtcdRestore))
			}
			for n := range row.Restore {
				row.Restore[n].URL += "?snapshot=" + url.QueryEscape(b.Name+"/"+snapshot.Name)
			}
			v.Snapshots = append(v.Snapshots, row)
		}
		views = append(views, v)
	}
	p.Tab = "backups"
	p.show("backups", "Backups · "+c.Name, views)
}

func newBackupView(c *status.ClusterStatus, b *status.BackupStatus, now time.Time) backupView {
	v := backupView{
		Name: b.Name, Message: b.Message, Destination: b.Destination, LastError: b.LastError, Status: badgeOf(reason.Backup, b.Ready, b.Reason),
		Suspended: b.Suspended, Cron: b.Schedule, Schedule: describeCron(b.Schedule), DrillCron: b.DrillSchedule,
		Retention: describeRetention(b.Retention), LastSuccess: parseInstant(b.LastSuccess, now), LastAttempt: parseInstant(b.LastAttempt, now),
		Failures: b.Failures, Drill: b.Drill, LastRequest: newRequestView(c, b.LastRequest, now), PendingRequest: newRequestView(c, b.PendingRequest, now),
		Actions: offered(subject{cluster: c, backup: b}, schema.TargetBackup), Chart: newChart(b.Snapshots),
		Remedies: remediesFor(c, b.Name, reason.Backup.Of(b.Reason), diag.None),
	}
	v.NoNext = whyNoSnapshot(c, b)
	if schedule, err := backup.ParseSchedule(b.Schedule); err == nil {
		v.Next = instantOf(schedule.Next(now), now)
	}
	if b.Drill != nil {
		v.DrillAt = instantOf(b.Drill.At, now)
	}
	return v
}

func newRequestView(c *status.ClusterStatus, r *status.BackupRequestStatus, now time.Time) *requestView {
	if r == nil {
		return nil
	}
	return &requestView{
		Name: r.Operation, URL: OperationURL(c.Name, r.Operation, r.Digest), Signer: principal(r.Signer),
		Status: phaseBadge(r.Phase), At: parseInstant(r.RequestedAt, now),
	}
}

func describeRetention(r *clusterstate.BackupRetention) string {
	if r == nil {
		return ""
	}
	parts := []string{"Last " + strconv.Itoa(r.KeepLast)}
	if r.KeepDaily > 0 {
		parts = append(parts, "daily for "+plural.Of(r.KeepDaily, "day", "days"))
	}
	if r.KeepWeekly > 0 {
		parts = append(parts, "weekly for "+plural.Of(r.KeepWeekly, "week", "weeks"))
	}
	return strings.Join(parts, ", ")
}
