package web

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
)

// largestHook is GitHub's own bound for what it sends, and a bit.
const largestHook = 26 << 20

// hook is the Git webhook. What it is told is only that something may have moved: the agent asks the repository by itself, and
// nothing of the body is read but for its signature.
type hook struct {
	// secrets is nil when there is no webhook.
	secrets *secrets
	asked   func()
	log     *slog.Logger
	said    *throttle

	accepted, refused atomic.Uint64
}

func (h *hook) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if h.secrets == nil {
		refuse(w, r, http.StatusNotFound, "the webhook is disabled; start the agent with --hook-secret-file")
		return
	}
	known, err := h.secrets.current()
	if err != nil {
		h.refused.Add(1)
		h.said.say(func(int) { h.log.Error("cannot read the webhook secret; rejecting webhooks", "problem", err) })
		refuse(w, r, http.StatusServiceUnavailable, "cannot read the webhook secret; see the agent's log")
		return
	}
	if err := h.verify(w, r, known); err != nil {
		h.refused.Add(1)
		code := http.StatusUnauthorized
		if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
			code = http.StatusRequestEntityTooLarge
		}
		h.said.say(func(skipped int) { h.log.Warn("webhook rejected", "why", err, "more", skipped) })
		refuse(w, r, code, err.Error())
		return
	}
	h.accepted.Add(1)
	h.asked()
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(http.StatusAccepted)
	_ = json.NewEncoder(w).Encode(map[string]string{"message": "poll triggered"})
}

var (
	errNoSignature = errors.New("missing signature: expected X-Hub-Signature-256 (GitHub), X-Hub-Signature " +
		"(Bitbucket), X-Gitlab-Token (GitLab) or X-Gitea-Signature (Gitea); configure the webhook with the " +
		"secret in --hook-secret-file")
	errWrongSignature = errors.New("invalid signature or token; configure the webhook with the secret in --hook-secret-file")
)

// verify says why a request does not come from who knows the secret. GitLab sends the secret itself; the others sign the
// body with it.
func (h *hook) verify(w http.ResponseWriter, r *http.Request, known []string) error {
	if token := r.Header.Get("X-Gitlab-Token"); token != "" {
		if matches(token, known) {
			return nil
		}
		return errWrongSignature
	}
	signature, found := strings.CutPrefix(r.Header.Get("X-Hub-Signature-256"), "sha256=")
	if !found { // Bitbucket. GitHub puts SHA-1 in this header, which is not accepted.
		signature, found = strings.CutPrefix(r.Header.Get("X-Hub-Signature"), "sha256=")
	}
	if !found {
		signature = r.Header.Get("X-Gitea-Signature")
	}
	if signature == "" {
		return errNoSignature
	}
	given, err := hex.DecodeString(signature)
	if err != nil || len(given) != sha256.Size {
		return errWrongSignature
	}
	sums := make([]io.Writer, len(known))
	for n, secret := range known {
		sums[n] = hmac.New(sha256.New, []byte(secret))
	}
	if _, err := io.Copy(io.MultiWriter(sums...), http.MaxBytesReader(w, r.Body, largestHook)); err != nil {
		return err
	}
	right := false
	for _, sum := range sums {
		if hmac.Equal(given, sum.(interface{ Sum([]byte) []byte }).Sum(nil)) {
			right = true
		}
	}
	if !right {
		return errWrongSignature
	}
	return nil
}
