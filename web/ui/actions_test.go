package ui

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/schema"
)

func TestActions_Offered(t *testing.T) {
	suspended := healthy("suspended", 0)
	suspended.Backups[0].Suspended, suspended.Backups[0].Snapshots = true, nil
	f := newFixture(healthy("prod", 1), failing("edge"), upgrading("staging"), rotating("keys"), restoring("lab"), suspended)
	for url, want := range map[string]string{
		"/clusters/prod/machines/w-1":           "reboot restart-service upgrade shutdown remove",
		"/clusters/prod/machines/cp-1":          "reboot restart-service upgrade etcd-defrag shutdown remove",
		"/clusters/prod/machines/cp-2":          "reboot restart-service upgrade etcd-defrag etcd-forfeit-leadership shutdown remove",
		"/clusters/edge/machines/cp-3":          "remove",
		"/clusters/edge/machines/cp-1":          "restart-service etcd-defrag remove",
		"/clusters/lab":                         "",
		"/clusters/lab/machines/w-1":            "",
		"/clusters/lab/backups":                 "",
		"/clusters/edge/machines/w-9":           "approve",
		"/clusters/edge/machines/cp-5":          "",
		"/clusters/edge/operations/reboot-2":    "resume cancel",
		"/clusters/edge/operations/reboot-1":    "",
		"/clusters/prod":                        "etcd-restore cluster-shutdown",
		"/clusters/staging/operations/backup-2": "pause",
		"/clusters/suspended":                   "cluster-shutdown",
		"/clusters/keys":                        "etcd-restore ca-rotation cluster-shutdown",
		"/clusters/suspended/backups":           "",
		"/clusters/edge":                        "approve etcd-restore cluster-shutdown",
	} {
		f.Signer = nil
		require.NotContains(t, f.get(t, url).html, "/actions/", "read-only %s", url)
		f.Signer = signer
		page := f.get(t, url)
		f.Signer = nil
		require.Equal(t, want, strings.Join(page.values("data-dialog"), " "), url)
		for _, link := range page.values("href") {
			if strings.Contains(link, "/actions/") {
				require.Contains(t, f.get(t, link).text(), "ichor ", link)
			}
		}
	}
	require.NotContains(t, f.get(t, "/clusters/prod/backups").html, "/actions/")
	require.Equal(t, http.StatusConflict, f.get(t, "/clusters/prod/actions/etcd-defrag?target=w-1").code)
}

func TestActions_MatchOperationTypes(t *testing.T) {
	for _, a := range actions {
		if a.id != approveID {
			require.NotEmpty(t, a.operationType().Short, a.id)
		}
	}
	for _, kind := range schema.OperationTypes() {
		if kind.Kind == schema.OperationNode {
			require.NotNil(t, actionByID(kind.Action), kind.Action)
		}
	}
}

func TestActions_RetryFollowsTheRemedies(t *testing.T) {
	failed := status.Problem{Remedies: []remedy.Remedy{remedy.Do("let its pods be evicted").Then(remedy.Run("ichor node retry w-1"))}}
	c := &status.ClusterStatus{Name: "prod", Problems: []status.Problem{failed}}
	for name, offered := range map[string]int{"w-1": 1, "w-2": 0} {
		require.Len(t, offeredByID(subject{cluster: c, machine: &status.MachineStatus{Name: name}}, schema.ActionRetry), offered, name)
	}
}

func TestChoice_Command(t *testing.T) {
	digest := strings.Repeat("ab", 32)
	for _, c := range []struct{ action, form, want string }{
		{"reboot", "target=w-1&skipDrain=on&gone=on", "ichor node reboot w-1 --cluster prod --skip-drain"},
		{"reboot", "target=w-1&reason=it's+$(late)", `ichor node reboot w-1 --cluster prod --reason 'it'\''s $(late)'`},
		{"retry", "target=w-1", "ichor node retry w-1 --cluster prod"},
		{"restart-service", "target=w-1", "ichor node restart-service w-1 kubelet --cluster prod"},
		{"remove", "target=w-1&then=reboot", "ichor node remove w-1 --cluster prod --then reboot"},
		{"remove", "target=w-1&then=reboot&gone=on", "ichor node remove w-1 --cluster prod --gone"},
		{"etcd-defrag", "target=cp-1&allowLeader=on", "ichor etcd defrag cp-1 --cluster prod --allow-leader"},
		{"adopt", "target=w-1", "ichor node adopt w-1 --cluster prod"},
		{"etcd-backup", "target=hourly", "ichor backup now hourly --cluster prod"},
		{"etcd-restore", "snapshot=hourly/etcd-20261130T110000Z.snapshot.age&without=cp-3&acceptOlder=on",
			"ichor restore --live --cluster prod --backup hourly --snapshot etcd-20261130T110000Z.snapshot.age --without cp-3 --accept-older"},
		{"ca-rotation", "skipGates=on", "ichor cluster rotate-ca prod --skip-gates"},
		{"cluster-shutdown", "", "ichor cluster shutdown prod"},
		{"resume", "target=op&digest=" + digest, "ichor operation resume op --cluster prod"},
		{"approve", "target=w-9&reason=x", "ichor approve w-9 --cluster prod --push"},
	} {
		form, err := url.ParseQuery(c.form)
		require.NoError(t, err)
		choice, err := ParseChoice("prod", c.action, form)
		require.NoError(t, err)
		require.Equal(t, c.want, choice.Command())
	}
}

func TestParseChoice_Errors(t *testing.T) {
	for _, c := range []struct{ action, form, want string }{
		{"bootstrap", "target=cp-1", "unknown action"},
		{"reboot", "", "not a valid name"},
		{"reboot", "target=--yes", "not a valid name"},
		{"restart-service", "target=w-1&service=etcd", "service must be one of"},
		{"restart-service", "target=w-1&service=containerd", "service must be one of"},
		{"etcd-restore", "snapshot=hourly/latest", "choose a snapshot"},
		{"cancel", "target=op&digest=xyz", "not a SHA-256 digest"},
	} {
		form, err := url.ParseQuery(c.form)
		require.NoError(t, err)
		_, err = ParseChoice("prod", c.action, form)
		require.ErrorContains(t, err, c.want)
	}
}
