package operator

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

const rebootFile = "operations/20261130-reboot-w-1.yaml"

func (f *fixture) file(branch, name string) string {
	return strings.TrimSpace(f.repo.Git("show", branch+":"+name)) + "\n"
}

func TestSubmit_SignsReviewedBytesOnce(t *testing.T) {
	f := newFixture(t, nil)
	review := f.review("reboot", "w-1")
	f.requireNothingSigned()
	f.clock.Step(time.Minute)
	f.files["README"] = "an unrelated commit does not change the plan"
	f.repo.Commit(f.files)

	var clicks sync.WaitGroup
	var notices [2]string
	for n := range notices {
		clicks.Go(func() {
			notices[n] = f.do(f.request(http.MethodPost, review.submitURL, "target=cp-1&skipDrain=on")).Body.String()
		})
	}
	clicks.Wait()
	require.Contains(t, notices[0], "Submitted: Reboot w-1")
	require.Equal(t, notices[0], notices[1])
	require.Equal(t, "3", f.commits())
	require.Equal(t, review.file, f.file("main", rebootFile))
	allowed, err := f.allowedSigners()
	require.NoError(t, err)
	_, refusal := allowed.Verify([]byte(review.file), []byte(f.file("main", rebootFile+".sig")), f.clock.Now(), operation.Namespace("prod"))
	require.Nil(t, refusal)
	require.Contains(t, f.get(match(`href="(.*?)"`, notices[0])), "for the next apply or agent")
}

func TestSubmit_Destinations(t *testing.T) {
	f := newFixture(t, func(c *Config) { c.Branch = "ops" })
	review := f.review("reboot", "w-1")
	require.Contains(t, review.html, "sent to branch ops")
	require.Contains(t, f.post(review.submitURL, "", http.StatusOK), "Merge that branch into main")
	require.Equal(t, review.file, f.file("ops", rebootFile))
	require.Equal(t, "1", f.commits())

	f = newFixture(t, func(c *Config) { c.Destination = submit.Inbox })
	require.NoError(t, os.RemoveAll(f.repo.Dir))
	review = f.review("reboot", "w-1")
	require.Contains(t, f.post(review.submitURL, "", http.StatusOK), "Submitted without a commit")
	inbox, _, err := statefile.ReadInbox(t.Context(), f.store, "prod", time.Time{})
	require.NoError(t, err)
	require.Len(t, inbox, 1)
	require.Equal(t, review.file, string(inbox[0].Data))
}

func TestSubmit_NeedsConsent(t *testing.T) {
	f := newFixture(t, nil)
	remove, shutdown := f.review("remove", "w-1"), f.review("shutdown", "w-1")
	require.Contains(t, remove.html, "ichor-override@prod")
	for _, c := range []struct {
		review     reviewed
		form, want string
	}{
		{remove, "confirm=w-1", "tick “Sign as an override”"},
		{remove, "accept=override", "type w-1 to confirm"},
		{remove, "accept=override&confirm=w-2", "“w-2” does not match w-1"},
		{shutdown, "confirm=prod", "“prod” does not match w-1"},
	} {
		require.Contains(t, f.post(c.review.submitURL, c.form, http.StatusUnprocessableEntity), c.want)
	}
	skipping := f.post("/clusters/prod/actions/reboot", "target=w-1&skipGates=on", http.StatusOK)
	require.Contains(t, f.post(match(`data-submit="(.*?)"`, skipping), "", http.StatusUnprocessableEntity), "tick “Sign as an override”")
	f.requireNothingSigned()
	f.post(remove.submitURL, "accept=override&confirm=w-1", http.StatusOK)
	require.Equal(t, "2", f.commits())
}

func TestReview_Refusals(t *testing.T) {
	f := newFixture(t, nil)
	blocked := f.review("remove", "cp-1")
	require.Contains(t, blocked.html, "Blocked")
	require.Empty(t, blocked.submitURL)
	require.Contains(t, f.post("/clusters/prod/actions/reboot", "target=w-7", http.StatusUnprocessableEntity), "w-7")
	f.post("/reviews/unknown", "", http.StatusConflict)
	f.requireNothingSigned()
}

func TestSubmit_ControlsAndClusterShutdown(t *testing.T) {
	f := newFixture(t, nil)
	shutdown := f.review("cluster-shutdown", "")
	require.Contains(t, f.post(shutdown.submitURL, "accept=override&confirm=cp-1", http.StatusUnprocessableEntity), "does not match prod")
	f.post(shutdown.submitURL, "accept=override&confirm=prod", http.StatusOK)
	require.Contains(t, f.file("main", "operations/20261130-shutdown-prod.yaml"), "kind: shutdown")

	op := clusterstate.OperationState{Name: "drain", Digest: strings.Repeat("ab", 32), Kind: "node", Action: "reboot", Target: "w-1", Pause: 2, AcceptedAt: f.clock.Now()}
	for action, phase := range map[string]clusterstate.OperationPhase{"pause": "Running", "resume": "Paused", "cancel": "Pending"} {
		op.Phase = phase
		f.changeState(func(s *clusterstate.State) { s.Operations = []*clusterstate.OperationState{new(op)} })
		f.clock.Step(statusTTL)
		link := match(`href="([^"]*)" data-dialog="`+action+`"`, f.get("/clusters/prod/operations/drain"))
		path, form, _ := strings.Cut(link, "?")
		require.NotEmpty(t, path, action)
		require.Contains(t, f.post(match(`data-submit="(.*?)"`, f.post(path, form, http.StatusOK)), "", http.StatusOK), " “Reboot w-1”")
		require.Contains(t, f.file("main", "operations/20261130-"+action+"-drain.yaml"), op.Digest)
	}
	require.Contains(t, f.file("main", "operations/20261130-resume-drain.yaml"), "pause: 2")
}

func TestSubmit_StalePlan(t *testing.T) {
	for name, change := range map[string]func(*fixture){
		"expired": func(f *fixture) { f.clock.Step(reviewTTL + time.Second) },
		"another machine has the name": func(f *fixture) {
			f.files["w-1.yaml"] = strings.Replace(f.files["w-1.yaml"].(string), "4e0002", "4e0003", 1)
			f.repo.Commit(f.files)
		},
		"a new warning": func(f *fixture) {
			f.changeState(func(s *clusterstate.State) {
				s.Machines["w-1"].Ready = clusterstate.NewReadiness(clusterstate.Condition{Reason: "NotReady"})
			})
		},
		"a new blocker": func(f *fixture) { f.changeState(func(s *clusterstate.State) { s.Machines["w-1"].Removed = true }) },
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, nil)
			review := f.review("reboot", "w-1")
			change(f)
			require.Contains(t, f.post(review.submitURL, "", http.StatusConflict), "data-stale")
			f.requireNothingSigned()
		})
	}
}

func TestSubmit_KeyWithoutPermission(t *testing.T) {
	f := newFixture(t, nil)
	f.namespaces = "ichor-operation@prod"
	review := f.review("remove", "w-1")
	require.Contains(t, f.post(review.submitURL, "accept=override&confirm=w-1", http.StatusUnprocessableEntity), "NamespaceNotAllowed")
	require.Equal(t, "1", f.commits())
}

func TestSubmit_RejectedPush(t *testing.T) {
	f := newFixture(t, nil)
	hook := filepath.Join(f.repo.Dir, "hooks", "pre-receive")
	require.NoError(t, os.MkdirAll(filepath.Dir(hook), 0o755))
	require.NoError(t, os.WriteFile(hook, []byte("#!/bin/sh\necho '<b>main is protected</b>' >&2\nexit 1\n"), 0o755))
	review := f.review("reboot", "w-1")
	response := f.do(f.request(http.MethodPost, review.submitURL, ""))
	require.Equal(t, http.StatusUnprocessableEntity, response.Code)
	require.Regexp(t, `(?s)cannot push to branch main.*--via-state.*<details>.*&lt;b&gt;main is protected`, response.Body.String())
	require.Equal(t, "1", f.commits())
	require.NotContains(t, f.get("/clusters/prod/operations"), "Reboot w-1")

	// The push arrives after all. Trying again must not draft a second reboot.
	f.files[rebootFile] = review.file
	require.NoError(t, os.Remove(hook))
	f.repo.Commit(f.files)
	require.Contains(t, f.post(review.submitURL, "", http.StatusOK), "An earlier attempt had already delivered it")
	require.Equal(t, "2", f.commits())
}

func TestApprove(t *testing.T) {
	f := newFixture(t, nil)
	review := f.review("approve", "w-9")
	require.Contains(t, review.html, newFingerprint)
	require.Contains(t, review.html, "/dev/sda, 1.0 TiB, empty (install disk)")
	require.Contains(t, f.post(review.submitURL, "", http.StatusUnprocessableEntity), "The fingerprint matches")
	f.seen.Fingerprint = "A" + newFingerprint[1:]
	f.post(review.submitURL, "accept=fingerprint", http.StatusConflict)
	f.requireNothingSigned()

	f.seen.Fingerprint = newFingerprint
	require.Contains(t, f.post(review.submitURL, "accept=fingerprint", http.StatusOK), "Approved w-9")
	require.Equal(t, "w-9.yaml", strings.TrimSpace(f.repo.Git("diff", "--name-only", "main^", "main")))
	for _, want := range []string{"approved: true", newFingerprint, "test@example.com"} {
		require.Contains(t, f.file("main", "w-9.yaml"), want)
	}
	f.seen = talos.Observation{} // It is rebooting into its installation.
	require.Contains(t, f.post("/clusters/prod/actions/approve", "target=w-9", http.StatusUnprocessableEntity), "w-9 is already approved")

	f.changeState(func(s *clusterstate.State) {
		s.Machines["w-9"] = &clusterstate.MachineState{Removed: true, Ready: clusterstate.NewReadiness(clusterstate.Condition{Reason: "Removed"})}
	})
	f.clock.Step(statusTTL)
	f.seen = talos.Observation{Mode: talos.ModeMaintenance, UUID: newUUID, Fingerprint: newFingerprint, Disks: []talos.Disk{{Path: "/dev/sda", Size: 1 << 40}}}
	require.Contains(t, f.get("/clusters/prod/machines/w-9"), `data-dialog="approve"`)
	require.NotEmpty(t, f.review("approve", "w-9").submitURL)
}

func TestApprove_KeepsChangesOnBranch(t *testing.T) {
	f := newFixture(t, func(c *Config) { c.Branch = "ops" })
	before := f.repo.Tip("main")
	f.files["w-9.yaml"] = f.files["w-9.yaml"].(string) + "# edited\n"
	edited := f.repo.Commit(f.files)
	f.repo.ForcePush("ops", edited)
	f.repo.ForcePush("main", before)
	require.Contains(t, f.post(f.review("approve", "w-9").submitURL, "accept=fingerprint", http.StatusUnprocessableEntity), "w-9.yaml has changed on branch ops")
	require.Equal(t, edited, f.repo.Tip("ops"))
}

func TestPages_StateOutage(t *testing.T) {
	f := newFixture(t, nil)
	require.NotContains(t, f.get("/clusters/prod"), "stale")
	reads := f.store.reads.Load()
	f.get("/clusters/prod/machines/w-1")
	require.Equal(t, reads, f.store.reads.Load(), "a fresh status is reused")

	f.store.down.Store(true)
	f.clock.Step(statusTTL)
	page := f.get("/clusters/prod")
	require.Contains(t, page, "The data may be stale")
	require.Contains(t, page, "connection refused")
	require.Contains(t, page, "2 of 2 healthy")
	f.clock.Step(time.Minute)
	require.Contains(t, f.get("/clusters/prod"), "2, status unknown")
}
