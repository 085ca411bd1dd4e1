package recovery

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/test/support/crashmatrix"
	"ichor.maesh.dev/test/support/s3quirks"
)

// dyingBucket has a crash point before and after each PUT, and keeps the PUTs for replay.
type dyingBucket struct {
	objectstore.Store
	process *mortal
	sent    *[]func()
}

func (b dyingBucket) Put(ctx context.Context, key string, data []byte, cond objectstore.If) (etag string, err error) {
	if ctx.Err() == nil {
		*b.sent = append(*b.sent, func() { _, _ = b.Store.Put(context.Background(), key, data, cond) })
	}
	err = b.process.Around("put", func() error {
		etag, err = b.Store.Put(ctx, key, data, cond)
		return err
	})
	return etag, err
}

// The first process dies at a crash point. The second dies after a few steps, and then the last PUT
// of the first arrives. The third finishes.
func TestRestore_KilledOnBucketWithoutConditions(t *testing.T) {
	for _, c := range []scenario{{size: 3, target: "cp-1"}, {size: 3, gentle: true, target: "cp-1"}} {
		play := func(t *testing.T, at int) (points int) {
			s := c.stage(t)
			var sent [3][]func()
			for n, at := range []int{at, 40, 0} {
				if n == 2 {
					sent[0][len(sent[0])-1]()
				}
				r, p, ctx := s.process(at)
				r.Marker = backup.NewMarker(s3quirks.Unconditional{Store: dyingBucket{s.store, p, &sent[n]}}, s.sealer)
				err := s.begin(ctx, r)
				for err == nil && ctx.Err() == nil && r.marker.Phase != PhaseDone {
					_, err = r.once(ctx)
					s.clock.Step(r.Timing.Look)
				}
				require.True(t, err == nil || ctx.Err() != nil, "%v: %s", err, s.said)
				points += p.points
			}
			m, err := s.read()
			require.NoError(t, err)
			c.require(t, s, m)
			return points
		}
		t.Run(c.String(), func(t *testing.T) {
			crashmatrix.Of(t, "restore without conditional writes, "+c.String(), crashmatrix.Modelled).
				Each(t, play(t, 0), crashSample, 1, []int{0, 1, 2, 3, 4, 5}, func(t *testing.T, n int) { play(t, n+1) })
		})
	}
}
