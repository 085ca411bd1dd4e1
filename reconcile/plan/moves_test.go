package plan_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPlan_MovedEtcdMembers(t *testing.T) {
	base := newRepository(t)
	r := base.copy()
	notes := func() string { return strings.Join(strings.Fields(text(t, r.planned(base, nil).WriteText)), " ") }

	r.edit("clusters/prod/machines/cp-2.yaml", "10.0.0.12", "10.0.0.92")
	require.NotContains(t, notes(), "etcd members move")

	r.edit("clusters/prod/machines/cp-3.yaml", "10.0.0.13", "10.0.0.93")
	require.Regexp(t, `2 of 3 etcd members move \(cp-2, cp-3\).*etcd loses quorum`, notes())
}
