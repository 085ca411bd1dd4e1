package backup

import (
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
)

// namedNode is a node that is never asked.
type namedNode struct {
	Node
	name string
}

func (n namedNode) Name() string { return n.name }

func TestCandidates_SkipBlamedMembers(t *testing.T) {
	alarm := func(member uint64, kind etcdserverpb.AlarmType) string {
		return (&etcdserverpb.AlarmMember{MemberID: member, Alarm: kind}).String()
	}
	const corrupt, highID = etcdserverpb.AlarmType_CORRUPT, 1<<63 + 1
	for name, test := range map[string]struct {
		reported           string
		ordinary, replaced []string
	}{
		"one member":        {alarm(highID, corrupt), []string{"cp-2", "cp-3"}, []string{"cp-2", "cp-3", "cp-1"}},
		"another spacing":   {"memberID:2  alarm:CORRUPT", []string{"cp-1", "cp-3"}, []string{"cp-1", "cp-3", "cp-2"}},
		"the whole cluster": {alarm(0, corrupt), nil, []string{"cp-1", "cp-2", "cp-3"}},
		"a removed member":  {alarm(9, corrupt), []string{"cp-1", "cp-2", "cp-3"}, []string{"cp-1", "cp-2", "cp-3"}},
		"no space":          {alarm(highID, etcdserverpb.AlarmType_NOSPACE), []string{"cp-1", "cp-2", "cp-3"}, []string{"cp-1", "cp-2", "cp-3"}},
	} {
		t.Run(name, func(t *testing.T) {
			var members []asked
			for node, id := range map[string]uint64{"cp-1": highID, "cp-2": 2, "cp-3": 3} {
				members = append(members, asked{node: namedNode{name: node}, status: EtcdStatus{MemberID: id, Leader: 3, Errors: []string{test.reported}}})
			}
			order := func(withBlamed bool) (names []string) {
				fit, _ := candidates(markBlamed(members), withBlamed)
				for _, member := range fit {
					names = append(names, member.node.Name())
				}
				return names
			}
			require.Equal(t, test.ordinary, order(false))
			require.Equal(t, test.replaced, order(true))
		})
	}
}
