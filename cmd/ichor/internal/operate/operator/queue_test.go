package operator

import (
	"net/http"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
)

func TestPages_ListAWaitingOperationAfterARestart(t *testing.T) {
	for name, change := range map[string]func(*Config){
		"git":    nil,
		"inbox":  func(c *Config) { c.Destination = submit.Inbox },
		"review": func(c *Config) { c.Branch = "ops" },
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, change)
			f.get("/clusters/prod")
			link := match(`href="(.*?)"`, f.post(f.review("reboot", "w-1").submitURL, "", http.StatusOK))
			for range 2 {
				for _, page := range []string{link, "/clusters/prod", "/clusters/prod/operations", "/clusters/prod/machines/w-1"} {
					require.Regexp(t, `(?s)Reboot w-1.*queued until`, f.get(page), page)
				}
				again := f.review("reboot", "w-1")
				require.Contains(t, again.html, "does the same and is still waiting")
				require.Empty(t, again.submitURL)
				f.start(f.server.config)
			}
			require.Contains(t, f.get(link), `data-dialog="cancel"`)
		})
	}
}

func TestPages_ReportAnUnreadableGitServer(t *testing.T) {
	f := newFixture(t, nil)
	require.NoError(t, os.RemoveAll(f.repo.Dir))
	page := f.get("/clusters/prod")
	require.Contains(t, page, "operations that no agent has seen may be missing: cannot read the Git server")
	require.Contains(t, page, "2 of 2 healthy")
}

func TestSubmit_AfterARestartAsReadOnly(t *testing.T) {
	f := newFixture(t, nil)
	review := f.review("reboot", "w-1")
	config := f.server.config
	config.Key = nil
	f.start(config)
	require.Contains(t, f.post(review.submitURL, "", http.StatusForbidden), "this site is read-only")
	f.requireNothingSigned()
}
