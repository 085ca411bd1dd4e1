package gitsource

import (
	"context"
	"fmt"

	"github.com/go-git/go-git/v5/plumbing"
)

// Descends reports whether tip equals ancestor or descends from it through any parent. It returns
// false if ancestor is not in the cache.
func (s *Source) Descends(ctx context.Context, tip, ancestor string) (bool, error) {
	if !isHash(tip) || !isHash(ancestor) {
		return false, fmt.Errorf("invalid commit pair %.60q and %.60q; each must be 40 lower-case hex digits", tip, ancestor)
	}
	return s.history.descends(ctx, plumbing.NewHash(tip), plumbing.NewHash(ancestor))
}
