package operator

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/web/ui"
)

const (
	// reviewTTL is how long a plan can be submitted.
	reviewTTL = 15 * time.Minute
	// submitTimeout leaves time to download a snapshot and to touch a security key.
	submitTimeout = 10 * time.Minute
)

// review is a plan that was shown to the user.
type review struct {
	choice ui.Choice
	at     time.Time
	plan   ui.Plan
	// content is the exact file that may be signed.
	content []byte
	// attempted is set once a delivery has started, and notice once one has succeeded.
	attempted bool
	notice    *ui.Notice
}

var (
	errExpired = fmt.Errorf("%w: it expired, and nothing was signed; review it again", ui.ErrStale)
	errChanged = fmt.Errorf("%w: the cluster or the repository has changed, and nothing was signed; review the new plan", ui.ErrStale)
)

// takeTurn waits until no other review or submission is in progress.
func (s *Server) takeTurn(ctx context.Context) (release func(), ok bool) {
	select {
	case s.turn <- struct{}{}:
		return func() { <-s.turn }, true
	case <-ctx.Done():
		return nil, false
	}
}

func (s *Server) handleReview(w http.ResponseWriter, r *http.Request) {
	choice, err := ui.ParseChoice(r.PathValue("cluster"), r.PathValue("action"), r.PostForm)
	if err != nil {
		s.site.WriteError(w, http.StatusBadRequest, err)
		return
	}
	release, ok := s.takeTurn(r.Context())
	if !ok {
		return
	}
	defer release()
	now := s.config.Clock.Now()
	p, err := s.prepare(r.Context(), choice, now)
	if err != nil {
		s.site.WriteError(w, http.StatusUnprocessableEntity, err)
		return
	}
	defer p.workspace.Close()
	view := ui.Review{Command: choice.Command(), Plan: &p.plan, Notes: p.notes, Key: s.site.Signer.Key}
	if len(p.plan.Blockers) == 0 {
		// Keep those that may have been delivered, so that a repeated request finds the outcome.
		maps.DeleteFunc(s.reviews, func(_ string, old *review) bool { return s.expired(old) && !old.attempted })
		id := rand.Text()
		s.reviews[id] = &review{choice: choice, at: now, plan: p.plan, content: p.content}
		view.SubmitURL = "/reviews/" + id
	}
	s.site.WriteReview(w, view)
}

func (s *Server) expired(r *review) bool { return elapsed(s.config.Clock, r.at) > reviewTTL }

func (s *Server) handleSubmit(w http.ResponseWriter, r *http.Request) {
	release, ok := s.takeTurn(r.Context())
	if !ok {
		return
	}
	defer release()
	// A closed tab must not interrupt a push.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), submitTimeout)
	defer cancel()
	notice, err := s.submit(ctx, s.reviews[r.PathValue("id")], r.PostForm)
	switch {
	case errors.Is(err, ui.ErrStale):
		s.site.WriteError(w, http.StatusConflict, err)
	case err != nil:
		s.site.WriteError(w, http.StatusUnprocessableEntity, inDialog(err))
	default:
		s.site.WriteNotice(w, *notice)
	}
}

// inDialog puts the advice about a failed push before Git's output, and names the flags of 'ichor ui'.
func inDialog(err error) error {
	push, failed := errors.AsType[*submit.PushError](err)
	if !failed {
		return err
	}
	return failure.New(&ui.DetailedError{Summary: "cannot push to branch " + push.Branch, Err: err},
		"try again; if the branch is protected, restart 'ichor ui' with --branch NAME, or with --via-state for operations")
}

// submit delivers a review at most once. It plans the action again as of the time of the review,
// and signs only if both the file and the plan are identical.
func (s *Server) submit(ctx context.Context, r *review, form url.Values) (*ui.Notice, error) {
	switch {
	case r == nil:
		return nil, errExpired
	case r.notice != nil:
		return r.notice, nil
	case s.expired(r) && !r.attempted:
		return nil, errExpired
	}
	if err := checkConsent(r.plan, form); err != nil {
		return nil, err
	}
	p, err := s.prepare(ctx, r.choice, r.at)
	if err != nil {
		return nil, err
	}
	defer p.workspace.Close()
	switch {
	case r.attempted && p.arrived(ctx, r):
	case s.expired(r):
		return nil, errExpired
	case !bytes.Equal(p.content, r.content) || !reflect.DeepEqual(p.plan, r.plan):
		return nil, errChanged
	default:
		r.attempted = true
		notice, err := p.deliver(ctx)
		if err != nil {
			return nil, err
		}
		r.notice = &notice
	}
	s.source.expire(r.choice.Request.Cluster)
	s.config.Log.Info("submitted", "command", r.choice.Command(), "cluster", r.choice.Request.Cluster, "file", r.plan.File)
	return r.notice, nil
}

// checkConsent requires every check of the plan to be ticked, and its name to be typed.
func checkConsent(plan ui.Plan, form url.Values) error {
	for _, check := range plan.Checks {
		if !slices.Contains(form["accept"], check.Name) {
			return fmt.Errorf("tick “%s” to continue; nothing was signed", check.Label)
		}
	}
	switch typed := strings.TrimSpace(form.Get("confirm")); {
	case plan.Confirm == "" || typed == plan.Confirm:
		return nil
	case typed == "":
		return fmt.Errorf("type %s to confirm; nothing was signed", plan.Confirm)
	default:
		return fmt.Errorf("“%s” does not match %s; nothing was signed", typed, plan.Confirm)
	}
}
