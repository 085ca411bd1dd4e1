package forge

import (
	"context"
	"fmt"
	"net/http"
	"strings"
)

type account struct {
	ID   int64
	Type string
}

type comment struct {
	ID   int64
	Body string
	// GitLab sets Author, and the others User.
	User, Author account
}

// Comment updates the token's own comment that starts with marker, or creates it. It returns
// "created", "updated" or "unchanged". A retry does not create a second comment.
func (c *Client) Comment(ctx context.Context, pullRequest int, marker, body string) (string, error) {
	isOwn, err := c.ownComments(ctx)
	if err != nil {
		return "", err
	}
	collection := fmt.Sprintf("%s/issues/%d/comments", c.repo, pullRequest)
	update, parent := http.MethodPatch, c.repo+"/issues/comments"
	if c.kind == GitLab {
		collection = fmt.Sprintf("%s/merge_requests/%d/notes", c.repo, pullRequest)
		update, parent = http.MethodPut, collection
	}
	var existing *comment
	err = list(ctx, c, collection, func(one comment) bool {
		if strings.HasPrefix(one.Body, marker) && isOwn(one) {
			existing = &one
		}
		return existing == nil
	})
	switch {
	case err != nil:
		return "", err
	case existing == nil:
		_, err = c.call(ctx, http.MethodPost, collection, map[string]string{"body": body}, nil)
		return "created", err
	case strings.TrimSpace(existing.Body) == strings.TrimSpace(body):
		return "unchanged", nil
	}
	_, err = c.call(ctx, update, fmt.Sprintf("%s/%d", parent, existing.ID), map[string]string{"body": body}, nil)
	return "updated", err
}

// ownComments returns a test for comments of the token's account. Anyone can copy the marker, and
// could then edit the plan that reviewers see.
func (c *Client) ownComments(ctx context.Context) (func(comment) bool, error) {
	var self account
	_, err := c.call(ctx, http.MethodGet, "/user", nil, &self)
	switch {
	case err == nil:
		return func(one comment) bool { return self.ID != 0 && (one.User.ID == self.ID || one.Author.ID == self.ID) }, nil
	case Forbidden(err) && c.kind == GitHub: // The token of a job or an app has no user. Only installed apps are bots.
		return func(one comment) bool { return one.User.Type == "Bot" }, nil
	}
	return nil, err
}
