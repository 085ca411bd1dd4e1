package foreground

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/cmd/ichor/internal/operate/progress"
	"ichor.maesh.dev/reconcile/report/status"
)

func TestFollow_PrintsEachReadErrorAtOnce(t *testing.T) {
	out := &bytes.Buffer{}
	display := progress.Start(out, progress.Options{Clock: clock.RealClock{}})
	var failure error
	look, _ := following(progress.NewClusterDisplay(display, clock.RealClock{}, progress.Tracker{}), func(context.Context) (*status.ClusterStatus, error) {
		return &status.ClusterStatus{}, failure
	}, "prod", "digest")
	refused := errors.New("status 401")
	for _, failure = range []error{refused, refused, nil, refused} {
		_, _ = look(t.Context())
	}
	display.Close()
	require.Equal(t, 2, strings.Count(out.String(), "status 401"), out.String())
}

func TestAgentAbsence_NoticeOncePerStop(t *testing.T) {
	var absence AgentAbsence
	notice := func(stopped bool) string {
		return absence.Notice(&status.ClusterStatus{Name: "prod", Freshness: &status.Freshness{AgentStopped: stopped}})
	}
	require.Empty(t, notice(false))
	require.Contains(t, notice(true), "no agent is active for prod")
	require.Empty(t, notice(true))
	require.Empty(t, notice(false))
	require.NotEmpty(t, notice(true))
}
