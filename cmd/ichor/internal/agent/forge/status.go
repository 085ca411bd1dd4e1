package forge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Status is a commit status in the forge's terms.
type Status struct {
	State, Description string
	// URL is the page that the status links to. Statuses does not return it.
	URL string
}

// MaxDescription is below GitHub's limit of 140 characters, which leaves room for an ellipsis.
const MaxDescription = 135

// seeStatus replaces the remedies of a failure, which name machines and addresses.
var seeStatus = remedy.Run("ichor status").When("for the cause and the remedy")

// StatusOf returns the status that shows an outcome. It omits the message, because a status may be public.
func (c *Client) StatusOf(o clusterstate.CommitOutcome) Status {
	pick := func(github, gitlab, gitea string) string {
		return map[Kind]string{GitHub: github, GitLab: gitlab, Gitea: gitea}[c.kind]
	}
	switch o.Result {
	case clusterstate.ResultSuccess:
		return Status{State: "success", Description: "The nodes run this commit"}
	case clusterstate.ResultObserved: // Only GitLab has a neutral state that is final.
		return Status{State: pick("success", "skipped", "success"), Description: "Observe mode: the commit is valid, and no machine was changed"}
	case clusterstate.ResultFailure:
		return Status{State: pick("failure", "failed", "failure"), Description: "Failed: " + o.Reason + "; " + remedy.Renderer{}.Text(seeStatus)}
	case clusterstate.ResultSuperseded:
		if o.WasReverted() {
			return Status{State: pick("failure", "failed", "failure"), Description: "Reverted before it landed"}
		}
		return Status{State: pick("error", "canceled", "warning"), Description: "Superseded by a later commit"}
	}
	description := "Not in effect yet"
	if o.Reason != "" {
		description = fmt.Sprintf("Waiting (%s): %s", o.Reason, reason.Lookup(o.Reason).Summary())
	}
	return Status{State: "pending", Description: printable.Truncate(description, MaxDescription)}
}

// SetStatus sets the status of a commit under a name, which GitHub and Gitea call the context.
func (c *Client) SetStatus(ctx context.Context, commit, name string, s Status) error {
	fields := map[string]string{"context": name}
	if c.kind == GitLab {
		var err error
		if fields, err = c.gitLabJob(ctx, commit, name); err != nil {
			return err
		}
	}
	fields["state"], fields["description"] = s.State, s.Description
	if s.URL != "" {
		fields["target_url"] = s.URL
	}
	_, err := c.call(ctx, http.MethodPost, c.repo+"/statuses/"+commit, fields, nil)
	if e, is := errors.AsType[*Error](err); is && c.kind == GitLab && e.Code == http.StatusBadRequest &&
		strings.HasPrefix(e.message, "Cannot transition status") && strings.Contains(e.message, "from :"+s.State) {
		return nil // GitLab refuses to repeat a state, as a retry may.
	}
	return err
}

// gitLabJob returns the fields that identify a status: the pipeline that already has it, or else
// the branch. By default, GitLab picks the commit's newest pipeline on any ref, so a pending status
// could keep an earlier pipeline from ever finishing.
func (c *Client) gitLabJob(ctx context.Context, commit, name string) (map[string]string, error) {
	newest, err := c.newestStatuses(ctx, commit)
	if earlier := newest[name]; earlier.Pipeline != 0 {
		return map[string]string{"name": name, "ref": earlier.Ref, "pipeline_id": fmt.Sprint(earlier.Pipeline)}, err
	}
	var project struct {
		DefaultBranch string `json:"default_branch"`
	}
	if err == nil && c.branch == "" {
		_, err = c.call(ctx, http.MethodGet, c.repo, nil, &project)
	}
	return map[string]string{"name": name, "ref": cmp.Or(c.branch, project.DefaultBranch)}, err
}

// postedStatus has the fields of all forges.
type postedStatus struct {
	ID                                             int64
	Context, Name, State, Status, Description, Ref string
	Pipeline                                       int64 `json:"pipeline_id"`
}

// Statuses returns the newest status of a commit for each name.
func (c *Client) Statuses(ctx context.Context, commit string) (map[string]Status, error) {
	newest, err := c.newestStatuses(ctx, commit)
	statuses := map[string]Status{}
	for name, s := range newest {
		statuses[name] = Status{State: cmp.Or(s.State, s.Status), Description: s.Description}
	}
	return statuses, err
}

func (c *Client) newestStatuses(ctx context.Context, commit string) (map[string]postedStatus, error) {
	path := c.repo + "/commits/" + commit + "/statuses"
	if c.kind == GitLab {
		path = c.repo + "/repository/commits/" + commit + "/statuses"
	}
	newest := map[string]postedStatus{}
	err := list(ctx, c, path, func(s postedStatus) bool {
		if name := cmp.Or(s.Context, s.Name); s.ID >= newest[name].ID {
			newest[name] = s
		}
		return true
	})
	return newest, err
}
