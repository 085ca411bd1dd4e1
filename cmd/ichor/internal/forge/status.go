package forge

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strings"

	"ichor.maesh.dev/statefile"
)

// Status is a commit status in the forge's terms.
type Status struct{ State, Description string }

// StatusOf returns the status that shows an outcome. It omits the message, because a status may be public.
func (c *Client) StatusOf(o statefile.CommitOutcome) Status {
	pick := func(github, gitlab, gitea string) string {
		return map[Kind]string{GitHub: github, GitLab: gitlab, Gitea: gitea}[c.kind]
	}
	switch o.Result {
	case statefile.ResultSuccess:
		return Status{"success", "The nodes run this commit"}
	case statefile.ResultFailure:
		return Status{pick("failure", "failed", "failure"), "Failed: " + o.Reason}
	case statefile.ResultSuperseded:
		return Status{pick("error", "canceled", "warning"), "Superseded by a later commit"}
	default:
		return Status{"pending", "Not in effect yet"}
	}
}

// SetStatus sets the status of a commit under a name, which GitHub and Gitea call the context.
func (c *Client) SetStatus(ctx context.Context, commit, name string, s Status) error {
	nameField := "context"
	if c.kind == GitLab {
		nameField = "name"
	}
	_, err := c.call(ctx, http.MethodPost, c.repo+"/statuses/"+commit, map[string]string{"state": s.State, "description": s.Description, nameField: name}, nil)
	if e, is := errors.AsType[*Error](err); is && c.kind == GitLab && e.Code == http.StatusBadRequest &&
		strings.HasPrefix(e.message, "Cannot transition status") && strings.Contains(e.message, "from :"+s.State) {
		return nil // GitLab refuses to repeat a state, as a retry may.
	}
	return err
}

// Statuses returns the newest status of a commit for each name.
func (c *Client) Statuses(ctx context.Context, commit string) (map[string]Status, error) {
	path := c.repo + "/commits/" + commit + "/statuses"
	if c.kind == GitLab {
		path = c.repo + "/repository/commits/" + commit + "/statuses"
	}
	type item struct {
		ID                                        int64
		Context, Name, State, Status, Description string
	}
	statuses, newest := map[string]Status{}, map[string]int64{}
	err := list(ctx, c, path, func(s item) bool {
		if name := cmp.Or(s.Context, s.Name); s.ID >= newest[name] {
			statuses[name], newest[name] = Status{cmp.Or(s.State, s.Status), s.Description}, s.ID
		}
		return true
	})
	return statuses, err
}
