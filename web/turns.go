package web

import (
	"bytes"
	"cmp"
	"context"
	"net/http"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
)

const (
	// answersAtOnce is how many answers one handler builds concurrently.
	answersAtOnce = 4
	// turnTimeout leaves time to build and send the answer within writeTimeout.
	turnTimeout = 20 * time.Second
	// maxUnsent bounds the bytes that one handler keeps for clients that read slowly.
	maxUnsent = 8 << 20
	// hurriedWrite is how long a client has for an answer beyond that bound.
	hurriedWrite = 2 * time.Second
)

// turns bounds the memory of a handler, whatever the number of its clients. Each request gets an
// answer of its own, so no user sees another's.
type turns struct {
	next             http.Handler
	building, unsent *semaphore.Weighted
}

func inTurns(next http.Handler) http.Handler {
	return &turns{next: next, building: semaphore.NewWeighted(answersAtOnce), unsent: semaphore.NewWeighted(maxUnsent)}
}

func (t *turns) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	waiting, cancel := context.WithTimeout(r.Context(), turnTimeout)
	defer cancel()
	if t.building.Acquire(waiting, 1) != nil {
		w.Header().Set("Retry-After", "5")
		refuse(w, r, http.StatusServiceUnavailable, "too many requests at once; try again")
		return
	}
	endTurn := sync.OnceFunc(func() { t.building.Release(1) })
	defer endTurn()
	answer := &buffered{header: w.Header()}
	t.next.ServeHTTP(answer, r)
	if size := int64(answer.body.Cap()); t.unsent.TryAcquire(size) {
		defer t.unsent.Release(size)
		endTurn()
	} else {
		// The answer keeps its turn, so a client that does not read must lose it soon.
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(hurriedWrite))
	}
	w.WriteHeader(cmp.Or(answer.code, http.StatusOK))
	_, _ = w.Write(answer.body.Bytes())
}

// buffered is an answer that has not been sent.
type buffered struct {
	header http.Header
	code   int
	body   bytes.Buffer
}

func (b *buffered) Header() http.Header            { return b.header }
func (b *buffered) WriteHeader(code int)           { b.code = cmp.Or(b.code, code) }
func (b *buffered) Write(data []byte) (int, error) { return b.body.Write(data) }
