package ui

import (
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/html"

	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
)

func TestPages_Content(t *testing.T) {
	f := newFixture(healthy("prod", 2), failing("edge"), upgrading("staging"), stale("lab"), rotating("keys"), restoring("backup"))
	for url, wanted := range map[string][]string{
		"/": {
			"3 clusters need attention", "The status of 1 cluster is stale", "Unreachable Commit refused Operation paused", "Degraded Failed", "Approval pending",
			"prod ok Healthy Synced 5 / 5 v1.13.6 v1.36.2 20m ago just now", "v1.13.6 – v1.13.7",
		},
		"/clusters/prod":                           {"cp-2 etcd leader Ready", "3 of 3 healthy, quorum 2", "cp-2 Leader Healthy 96.0 MiB of 2.0 GiB, 52.0 MiB in use", "Health Healthy 5 of 5 machines are healthy Sync Synced Commit 7d1e5ca0c0ff", "Actions on the whole cluster Restore from backup", "Talos: 2036-03-02"},
		"/clusters/keys":                           {"Talos CA rotation Issue certificates from the new CA on cp-2 1 of 4 machines", "Rotate the Talos CA"},
		"/clusters/keys/actions/ca-rotation":       {"Rotate the Talos CA of keys"},
		"/clusters/backup":                         {"Restore Recover etcd from the snapshot 3 of 7 steps", "cp-1 cp-1 is not Ready while etcd is restored Restoring"},
		"/clusters/backup/machines/cp-1":           {"No other operation can run until the restore has ended"},
		"/clusters/edge/machines/cp-1":             {"because etcd would lose its quorum", "etcd database 96.0 MiB"},
		"/clusters/prod/operations":                {"ichor audit prod prints"},
		"/clusters/prod/operations/reboot-1":       {"Reason Replace a fan"},
		"/clusters/prod/actions/remove?target=w-1": {"After the wipe Power off Reboot into maintenance mode"},
		"/clusters/prod/history": {
			"Health Healthy Sync Synced", "Add a control plane controlPlane.count must be odd Refused b4dc0de5a1b2 Bob",
			"Upgrade to Talos v1.13.6 Requested by “Upgrade Talos” Succeeded 0a1b2c3d4e5f Alice 26h00m ago 25h39m ago 21m",
		},
		"/clusters/staging": {"Talos upgrade w-2 to v1.13.7 4 of 7 machines"},
		"/clusters/lab":     {"This status is stale An agent last confirmed it 1h00m ago : no agent is running", "The leader is not known"},
		"/clusters/edge": {
			"to finish the replacement Verdict fault Health Degraded Sync Failed", "cp-3 is unreachable (Unreachable, 3h00m ago )", "What to do: check its power", "Held approvals cp-5 is held", "Refused: commit b4dc0de5a1b2 Add a control plane by Bob", "The cluster stays on 7d1e5ca0c0ff Add two workers by Alice", "count must be odd",
			"Config rollout stopped at w-2 Stopped: w-2 did not become Ready", "2 of 3 healthy", "Upgrade pending (w-1): Talos v1.13.7 is desired",
		},
		"/clusters/edge/machines/w-1": {
			"Upgrade pending Talos v1.13.7 is desired", "Reboot w-1 cannot drain w-1", "Ready u-data on /dev/nvme0n1 500.0 GiB", "Not ready u-fast : no disks matched",
		},
		"/clusters/prod/backups": {
			"s3://talos-backups/prod", "Hourly at :00 0 * * * *", "Next snapshot in 40m", "Last 24, daily for 7 days", "Last success 2026-11-30 12:00:00 UTC",
			"Last request Completed 5h00m ago by ops@example.com", "Pending request None", "Back up now", "Snapshot size 60.0 MiB", "1–10 of 24",
			"v1.13.6 v1.36.2 Not drilled Pre-upgrade", "Drill passed Requested",
		},
		"/clusters/edge/backups":                   {"Last error access denied", "Pending request Running", "Pre-restore", "Drill failed", "Unavailable"},
		"/clusters/prod/operations/restore-1":      {"Restore prod from backup Completed", "Snapshot taken 2026-11-27 10:20:00 UTC", "Signed by ops@example.com SHA256:"},
		"/clusters/edge/operations/reboot-2":       {"The operation is paused cannot drain w-1", "Cordon and drain"},
		"/clusters/edge/operations/remove-1":       {"The agent refused the operation (Key unknown) the key is not in"},
		"/clusters/staging/operations/backup-2":    {"Take a snapshot 12s taking a snapshot"},
		"/clusters/edge/actions/etcd-restore":      {"--snapshot etcd-20261130T110000Z.snapshot.age", "Restore without cp-3", "Pre-restore", "51.0 MiB", "Talos v1.13.6 · Kubernetes v1.36.2 Not drilled Pre-upgrade"},
		"/clusters/prod/actions/reboot?target=w-1": {"ichor node reboot w-1 --cluster prod Copy", "This page is read-only"},
	} {
		if f.Signer = signer; strings.Contains(url, "/actions/") {
			f.Signer = nil
		}
		page := f.get(t, url)
		require.Equal(t, http.StatusOK, page.code, url)
		for _, want := range wanted {
			require.Contains(t, page.text(), want, url)
		}
	}
	require.NotContains(t, f.get(t, "/clusters/backup/machines/cp-1").text(), "Not ready")
	for _, url := range []string{"/clusters/none", "/clusters/prod/machines/none", "/clusters/prod/operations/none", "/clusters/prod/actions/none"} {
		require.Equal(t, http.StatusNotFound, f.get(t, url).code, url)
	}
}

// rows returns the last path segments of the rows of a page that start with prefix.
func rows(page document, prefix string) (names []string) {
	for _, key := range page.values("data-key") {
		if name, found := strings.CutPrefix(key, prefix); found {
			name, _, _ = strings.Cut(name, "?")
			names = append(names, name)
		}
	}
	return names
}

func TestLists_OrderAndFilter(t *testing.T) {
	backupFails := healthy("quiet", 0)
	backupFails.Backups[0].Ready, backupFails.Backups[0].Reason = false, "Stale"
	backupFails.Assess()
	f := newFixture(healthy("a", 0), upgrading("b"), stale("c"), failing("z"), backupFails)
	require.Equal(t, []string{"c", "quiet", "z", "b", "a"}, rows(f.get(t, "/"), "/clusters/"))
	require.Equal(t, []string{"b"}, rows(f.get(t, "/?q=V1.13.7+upgrading"), "/clusters/"))
	require.Contains(t, f.get(t, "/?q=nothing").text(), "No cluster matches")
	require.Equal(t, []string{"cp-3", "cp-5", "w-9", "cp-1", "cp-2", "w-1", "w-2", "w-3"}, rows(f.get(t, "/clusters/z"), "/clusters/z/machines/"))
	require.Equal(t, []string{"cp-3"}, rows(f.get(t, "/clusters/z?q=unreach"), "/clusters/z/machines/"))
	require.Equal(t, []string{"reboot-2", "remove-1", "reboot-1", "backup-1", "restore-1"}, rows(f.get(t, "/clusters/z/operations"), "/clusters/z/operations/"))
}

func TestHistory_Pages(t *testing.T) {
	c := healthy("prod", 0)
	c.Operations = nil
	var newestFirst, seen []string
	for n := range 45 {
		c.Operations = append(c.Operations, finished(fmt.Sprint("op-", n), "node", "reboot", "cp-1", time.Hour))
		newestFirst = slices.Insert(newestFirst, 0, c.Operations[n].Name)
	}
	f := newFixture(c)
	for n := range 3 {
		page := f.get(t, fmt.Sprint("/clusters/prod/operations?q=reboot&page=", n+1))
		seen = append(seen, rows(page, "/clusters/prod/operations/")...)
		require.Equal(t, n < 2, slices.Contains(page.values("href"), fmt.Sprintf("?page=%d&q=reboot", n+2)))
	}
	require.Equal(t, newestFirst, seen)
	require.Contains(t, f.get(t, "/clusters/prod/operations?page=99").text(), "41–45 of 45")
	require.Contains(t, f.get(t, "/clusters/prod/operations?page=-1").text(), "1–20 of 45")
}

func TestPages_SizeWithThousandMachines(t *testing.T) {
	long := strings.Repeat("a long message ", 1000)
	big := failing("big")
	big.Message = long
	for n := range 1000 {
		m := machine(fmt.Sprintf("worker-with-a-long-name-%04d", n), n)
		setStatus(&m, []string{"NotApproved", "Unreachable", "ControlPlaneOverCap"}[n%3], long)
		m.Conditions = append(m.Conditions, big.Machines[3].Conditions[1])
		m.Conditions[1].Message = fmt.Sprint(n, long[:1000])
		big.Machines = append(big.Machines, m)
		big.Operations = append(big.Operations, finished(fmt.Sprint("op-", n), "node", "reboot", "w-1", time.Hour))
		big.Revision.Refused.Findings = append(big.Revision.Refused.Findings, long)
		big.Backups[0].Snapshots = append(big.Backups[0].Snapshots, big.Backups[0].Snapshots[1])
	}
	clusters := []status.ClusterStatus{big}
	for n := range 1000 {
		clusters = append(clusters, failing(fmt.Sprint("c-", n)))
	}
	f := newFixture(clusters...)
	assets := len(f.get(t, "/style.css").html) + len(f.get(t, "/app.js").html)
	for _, url := range []string{"/", "/clusters/big", "/clusters/big/machines/w-1", "/clusters/big/backups", "/clusters/big/operations", "/clusters/big/actions/etcd-restore"} {
		page := f.get(t, url)
		require.Equal(t, http.StatusOK, page.code)
		require.Less(t, len(page.html)+assets, 300_000, url)
		t.Logf("%s: %d bytes, and %d of assets", url, len(page.html), assets)
	}
}

func TestPages_TextStaysText(t *testing.T) {
	const secret = "a-secret-that-must-not-leak"
	const hostile = `"'><script>alert(1)</script><img src=x onerror=alert(1)>{{.}}` + "\x1b[2J\u202e\x00" + secret
	// Names and reasons stay valid in one cluster, so that every part of its pages is rendered.
	keep := []string{"edge", "w-1", "cp-3", "hourly", "reboot-2", "node", "reboot", "Paused", "NotApproved", "controlplane"}
	data := Data{Clusters: []status.ClusterStatus{failing("edge"), failing("other")}, Problems: []string{"problem"}, Agent: &Agent{Commit: "c", Subject: "s", Author: "a"}}
	cleanText(reflect.ValueOf(&data).Elem(), func(text string) string {
		if slices.Contains(keep, text) || strings.HasPrefix(text, "etcd-2") || validDigest.MatchString(text) || !status.ParseTime(text).IsZero() {
			return text
		}
		return hostile
	})
	f := newFixture()
	f.data = data
	f.history = []clusterstate.HistoryEntry{{Commit: clusterstate.Commit{Hash: hostile, Subject: hostile, Author: hostile}, CommitOutcome: clusterstate.CommitOutcome{Message: hostile}, Upgrade: hostile}}
	f.Scrubber.Add(secret)
	for _, url := range []string{
		"/", "/clusters/edge", ClusterURL(hostile), "/clusters/edge/machines/w-1", MachineURL("edge", hostile), "/clusters/edge/backups",
		"/clusters/edge/history", "/clusters/edge/operations", "/clusters/edge/operations/reboot-2", "/clusters/edge/actions/etcd-restore", "/clusters/edge/actions/reboot?target=w-1",
	} {
		page := f.get(t, url)
		require.Equal(t, http.StatusOK, page.code, url)
		require.Contains(t, page.text(), "<script>alert(1)</script>", url)
		for _, forbidden := range []string{secret, "\x1b", "\u202e", "\x00"} {
			require.NotContains(t, page.html, forbidden, url)
		}
		require.Equal(t, []string{"/app.js", "/icon.svg"}, page.values("src"), url)
		require.Empty(t, page.values("onerror"), url)
		for _, link := range page.values("href") {
			require.Regexp(t, `^([?#]|/([^/]|$))`, link, url)
		}
		for node := range page.root.Descendants() {
			require.False(t, node.Type == html.ElementNode && node.Data == "script" && node.FirstChild != nil, url)
		}
	}
	require.Empty(t, f.get(t, ClusterURL(hostile)).values("data-dialog"), "a forged name must not reach a command")
	require.Equal(t, hostile, f.data.Clusters[0].Revision.Refused.Findings[0], "rendering must not modify the data")
}

func TestFormat(t *testing.T) {
	for d, want := range map[time.Duration]string{4 * time.Second: "just now", 70 * time.Second: "1m ago", 26 * time.Hour: "26h00m ago", 72 * time.Hour: "3d0h ago", -time.Hour: "in 1h00m"} {
		require.Equal(t, want, age(d))
	}
	for schedule, want := range map[string]string{
		"5 * * * *": "Hourly at :05", "*/15 * * * *": "Every 15 minutes", "0 */6 * * *": "Every 6 hours", "30 2 * * *": "Daily at 02:30 UTC",
		"*/7 * * * *": "", "*/0 * * * *": "", "*/5 2 * * *": "", "0 0 * * 1": "",
	} {
		require.Equal(t, want, describeCron(schedule), schedule)
	}
	require.Equal(t, "ää…", clip(5, "äää"))
}

func TestChart(t *testing.T) {
	c := newChart([]status.SnapshotStatus{{Time: ago(0), Size: 4 << 20}, {Time: ago(time.Hour), Size: 2 << 20}, {Time: ago(4 * time.Hour), Size: 1 << 20}})
	require.Equal(t, "0.00,75.00 75.00,50.00 100.00,0.00", c.Line)
	require.Equal(t, "4.0 MiB", c.Top)
	require.Equal(t, "100.00,100.00", newChart([]status.SnapshotStatus{{Time: ago(0)}}).Line)
}

func TestCommits_LinkToTheForge(t *testing.T) {
	f := newFixture(healthy("prod", 1), failing("edge"))
	f.data.Agent = &Agent{Commit: upgradeCommit.Hash}
	for url, commit := range map[string]string{
		"/": upgradeCommit.Hash, "/clusters/prod": appliedCommit.Hash, "/clusters/edge": refusedCommit.Hash, "/clusters/prod/history": upgradeCommit.Hash,
	} {
		require.Contains(t, f.get(t, url).values("href"), f.CommitURL+commit, url)
	}
	f.data.Agent.Commit = "../../settings"
	require.NotContains(t, f.get(t, "/").html, f.CommitURL, "a forged hash must not become a link")
}

func TestPages_UnappliedCommitWithoutAgent(t *testing.T) {
	c := healthy("prod", 0)
	c.Lease.Holder = ""
	c.Freshness = &status.Freshness{ConfirmedAt: ago(time.Hour), AgeSeconds: 3600, Once: true, Agentless: true, Observed: true}
	c.Checkout = &status.CheckoutStatus{Message: "HEAD (abc) is not applied to prod", Command: "ichor apply"}
	f := newFixture(c)
	require.Regexp(t, "is not applied to prod.*Out of sync.*No agent", f.get(t, "/").text())
	text := f.get(t, "/clusters/prod").text()
	require.Regexp(t, "Out of sync.*is not applied to prod.*ichor apply.*Agent None Last run 1h00m ago", text)
	require.NotRegexp(t, "Synced|in sync with Git|Heartbeat", text)
}
