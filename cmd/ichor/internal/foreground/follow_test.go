package foreground

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/cmd/ichor/internal/progress"
	"ichor.maesh.dev/reconcile"
)

func TestFollow_PrintsEachReadErrorAtOnce(t *testing.T) {
	out := &bytes.Buffer{}
	display := progress.Start(out, progress.Options{Clock: clock.RealClock{}})
	var failure error
	look, _ := following(progress.NewClusterDisplay(display, clock.RealClock{}, progress.Tracker{}), func(context.Context) (*reconcile.ClusterStatus, error) {
		return &reconcile.ClusterStatus{}, failure
	}, "prod", "digest")
	refused := errors.New("status 401")
	for _, failure = range []error{refused, refused, nil, refused} {
		_, _ = look(t.Context())
	}
	display.Close()
	require.Equal(t, 2, strings.Count(out.String(), "status 401"), out.String())
}
