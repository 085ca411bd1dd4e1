package intent

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
)

func TestDo(t *testing.T) {
	failed := errors.New("failed with s3cret-value")
	for name, c := range map[string]struct {
		// The steps that fail, take too long and cancel the context.
		fail, slow, cancel string
		steps              string
		err                error
	}{
		"success":                 {steps: "write check send ok"},
		"write fails":             {fail: "write", steps: "write unsent", err: failed},
		"lease lost":              {fail: "check", steps: "write check withdrawn unsent", err: failed},
		"slow write":              {slow: "write", steps: "write check withdrawn unsent", err: ErrExpired},
		"slow check":              {slow: "check", steps: "write check withdrawn unsent", err: ErrExpired},
		"stopped before the call": {cancel: "write", steps: "write check withdrawn unsent", err: ErrExpired},
		"withdrawal fails":        {slow: "write", fail: "withdrawn", steps: "write check withdrawn unsent", err: failed},
		"stopped during the call": {cancel: "send", steps: "write check send ok"},
		"call fails":              {fail: "send", steps: "write check send unknown"},
		"call times out":          {slow: "send", steps: "write check send unknown"},
		"outcome is not stored":   {fail: "ok", steps: "write check send ok", err: failed},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				var steps []string
				step := func(name string) error {
					switch steps = append(steps, name); name {
					case c.fail:
						return failed
					case c.slow:
						time.Sleep(time.Minute)
					case c.cancel:
						cancel()
					}
					return nil
				}
				err := Call{
					Write:  func() error { return step("write") },
					Check:  func() error { return step("check") },
					Send:   func(ctx context.Context) error { return errors.Join(step("send"), ctx.Err()) },
					Unsent: func() { _ = step("unsent") },
					Record: func(ctx context.Context, result Result) error {
						require.NoError(t, ctx.Err())
						require.NotContains(t, result.Message, "s3cret-value")
						if result.Outcome == clusterstate.OutcomeRefused && result.Withdrawn {
							return step("withdrawn")
						}
						return step(string(result.Outcome))
					},
					MaxAge: 30 * time.Second, SendTimeout: time.Second, RecordTimeout: time.Second, WithdrawTimeout: time.Second,
					Classify: Classify, Clocks: statefile.SystemClocks(), Scrubber: scrub.New("s3cret-value"),
				}.Do(ctx)
				require.Equal(t, c.steps, strings.Join(steps, " "))
				require.ErrorIs(t, err, c.err)
				require.Equal(t, c.err == ErrExpired, errors.Is(err, ErrExpired))
			})
		})
	}
}
