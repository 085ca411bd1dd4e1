package objectstore

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"ichor.maesh.dev/internal/helper/xslices"
)

// ErrNoConditions means that the store ignores or rejects If-Match or If-None-Match, so two agents
// could overwrite each other's writes.
var ErrNoConditions = errors.New("the store does not support conditional writes")

// The objects with which the state's store and a [Bucket] are probed. They are never deleted,
// because a concurrent probe would take that for an ignored condition.
const (
	probeKey       = LeasesFolder + "/probe.json"
	bucketProbeKey = "ichor-probe.json"
)

// probeTries bounds how often the probe starts again because another agent probes at the same time.
const probeTries = 8

// probeBackoff bounds the random wait before the probe starts again. It doubles with each try.
const probeBackoff = 5 * time.Millisecond

// probeVersion is the version of the probe's record.
const probeVersion = 1

// ProbeResult describes the observed behavior of a store.
type ProbeResult struct {
	// Conditional reports whether the store enforces write conditions.
	Conditional bool
	// Missing lists the denied permissions: "read", "write", "list" or "delete".
	Missing []string
	// StoreTime (to the second) and LocalTime are the store's and the host's time at the probe.
	StoreTime, LocalTime time.Time
}

type probeRecord struct {
	SchemaVersion int    `json:"schemaVersion"`
	Nonce         string `json:"nonce"`
}

type probe struct {
	store  Store
	key    string
	result *ProbeResult
	// refusal is the first refusal, in the store's words.
	refusal error
	// unconditional wraps ErrNoConditions if a condition was ignored or rejected.
	unconditional error
	// etags are the versions that swap tried to replace.
	etags []string
}

// Probe checks a store's permissions and conditional writes. It creates an object twice, swaps with
// a stale ETag and swaps a missing object. It leaves one object behind, leases/probe.json.
//
// It returns [ErrNoConditions] if the store works only with [EmulateConditions], [ErrPermission]
// naming the missing read, write or list permissions, or a request error. A missing delete
// permission is not an error, because agents do not need it.
func Probe(ctx context.Context, store Store) (*ProbeResult, error) {
	return ProbeKey(ctx, store, probeKey, "the state store")
}

// ProbeKey is like [Probe] but uses the given key. Error messages refer to the store as what.
func ProbeKey(ctx context.Context, store Store, key, what string) (*ProbeResult, error) {
	p := &probe{store: store, key: key, result: &ProbeResult{}}
	for _, step := range []func(context.Context) error{p.list, p.conditions, p.read, p.remove} {
		if err := step(ctx); err != nil {
			return p.result, fmt.Errorf("testing %s: %w", what, err)
		}
	}
	needed := xslices.Filter(p.result.Missing, func(missing string) bool { return missing != "delete" })
	if len(needed) > 0 {
		return p.result, fmt.Errorf("%s denies permission to %s; grant these credentials read, write and list permissions: %w",
			what, strings.Join(needed, " and to "), p.refusal)
	}
	if p.unconditional != nil {
		return p.result, fmt.Errorf("testing %s: %w", what, p.unconditional)
	}
	return p.result, nil
}

// conditions tests the store's conditions. If they do not work, it tests their emulation, which is
// how such a store is then used.
func (p *probe) conditions(ctx context.Context) error {
	err := p.write(ctx)
	if !errors.Is(err, ErrNoConditions) {
		return err
	}
	p.unconditional = err
	p.store = EmulateConditions(p.store)
	p.etags = nil
	err = p.write(ctx)
	p.result.Conditional = false
	if errors.Is(err, ErrNoConditions) {
		return fmt.Errorf("a read of %s does not return the last write; check whether a proxy caches objects or rewrites ETags", p.key)
	}
	return err
}

// refused notes a missing permission and says whether that was it.
func (p *probe) refused(err error, permission string) bool {
	if !errors.Is(err, ErrPermission) {
		return false
	}
	if p.refusal == nil {
		p.refusal = err
	}
	p.result.Missing = append(p.result.Missing, permission)
	return true
}

// folder is what the object's key starts with, up to the last slash.
func (p *probe) folder() string { return p.key[:strings.LastIndexByte(p.key, '/')+1] }

func (p *probe) list(ctx context.Context) error {
	enough := errors.New("one object is enough")
	err := p.store.List(ctx, p.folder(), "", func(ObjectInfo) error { return enough })
	if errors.Is(err, enough) {
		return nil
	}
	if p.refused(err, "list") {
		return nil
	}
	return err
}

// read reads what write left. Where nothing could be left, a store that may not be listed hides that there is nothing.
func (p *probe) read(ctx context.Context) error {
	_, err := p.store.Get(ctx, p.key, "")
	if errors.Is(err, ErrNotFound) || errors.Is(err, ErrPermission) && slices.Contains(p.result.Missing, "write") &&
		slices.Contains(p.result.Missing, "list") {
		return nil
	}
	if p.refused(err, "read") {
		return nil
	}
	return err
}

// write tries the conditions. Another agent may probe at the same time: what it breaks is tried again.
func (p *probe) write(ctx context.Context) error {
	_, _, err := p.put(ctx, p.key, IfAbsent())
	if p.refused(err, "write") {
		return nil
	}
	if err == nil {
		_, _, err = p.put(ctx, p.key, IfAbsent()) // The object exists now, so the store must refuse this.
	}
	if err == nil {
		return fmt.Errorf("%w: it overwrote the existing object %s (If-None-Match: *)", ErrNoConditions, p.key)
	}
	if !errors.Is(err, ErrConflict) {
		return err
	}
	for try := range probeTries {
		done, err := p.swap(ctx)
		if done || err != nil {
			return err
		}
		if p.etags[try] != p.etags[0] { // Another agent writes, and one that retries at once can lose every round.
			select {
			case <-time.After(mathrand.N(probeBackoff << try)):
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}
	if len(slices.Compact(p.etags)) == 1 {
		return fmt.Errorf("%w: it does not replace %s although If-Match has its current ETag", ErrNoConditions, p.key)
	}
	return fmt.Errorf("%s was modified concurrently %d times: %w", p.key, probeTries, ErrUnavailable)
}

// swap does one round; done is false when another agent came between.
func (p *probe) swap(ctx context.Context) (done bool, err error) {
	before, err := p.store.Get(ctx, p.key, "")
	if errors.Is(err, ErrPermission) {
		return true, nil // read says so
	}
	if err != nil {
		return true, err
	}
	p.etags = append(p.etags, before.ETag)
	data, etag, err := p.put(ctx, p.key, IfMatch(before.ETag))
	if errors.Is(err, ErrConflict) {
		return false, nil
	}
	if err != nil {
		return true, err
	}
	if _, _, err := p.put(ctx, p.key, IfMatch(before.ETag)); err == nil {
		return true, fmt.Errorf("%w: it replaced %s despite a stale ETag (If-Match)", ErrNoConditions, p.key)
	} else if !errors.Is(err, ErrConflict) {
		return true, err
	}
	// The last write has another key, so it need not wait for the read.
	var after *Object
	var reading sync.WaitGroup
	reading.Go(func() { after, err = p.store.Get(ctx, p.key, "") })
	absentErr := p.swapAbsent(ctx, etag)
	reading.Wait()
	if err != nil {
		return true, err
	}
	if after.ETag != etag || !bytes.Equal(after.Data, data) {
		return false, nil
	}
	p.result.StoreTime, p.result.LocalTime = after.Modified, time.Now()
	p.result.Conditional = absentErr == nil
	return true, absentErr
}

func (p *probe) swapAbsent(ctx context.Context, etag string) error {
	absent := p.folder() + "probe-" + NewNonce() + ".json"
	_, _, err := p.put(ctx, absent, IfMatch(etag))
	if err == nil {
		_ = p.store.Delete(ctx, absent)
		return fmt.Errorf("%w: it created an object on a write that required an existing one (If-Match)", ErrNoConditions)
	}
	if !errors.Is(err, ErrConflict) {
		return err
	}
	return nil
}

// remove deletes an object that never was, which needs the permission all the same.
func (p *probe) remove(ctx context.Context) error {
	err := p.store.Delete(ctx, p.folder()+"probe-"+NewNonce()+".json")
	if p.refused(err, "delete") {
		return nil
	}
	return err
}

func (p *probe) put(ctx context.Context, key string, cond If) (data []byte, etag string, err error) {
	data, err = json.Marshal(probeRecord{SchemaVersion: probeVersion, Nonce: NewNonce()})
	if err != nil {
		return nil, "", err
	}
	etag, err = putConditionally(ctx, p.store, key, data, cond)
	return data, etag, err
}

// LeasesFolder is the folder beside the clusters' that is none of a cluster.
const LeasesFolder = "leases"

// NewNonce returns a random identifier for one write.
func NewNonce() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // never fails: crypto/rand ends the program instead
	return hex.EncodeToString(b[:])
}
