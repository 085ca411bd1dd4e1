package main

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile"
)

func TestFollow_PrintsEachReadErrorAtOnce(t *testing.T) {
	a, out := quietApp()
	display, stop := a.startDisplay(out)
	var failure error
	look, _ := (&clusterDisplay{Display: display, app: a}).following(func(context.Context) (*reconcile.ClusterStatus, error) {
		return &reconcile.ClusterStatus{}, failure
	}, "prod", "digest")
	refused := errors.New("status 401")
	for _, failure = range []error{refused, refused, nil, refused} {
		_, _ = look(t.Context())
	}
	stop()
	require.Equal(t, 2, strings.Count(out.String(), "status 401"), out.String())
}
