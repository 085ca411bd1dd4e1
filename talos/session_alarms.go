package talos

import (
	"context"

	"google.golang.org/protobuf/types/known/emptypb"
)

// DisarmAlarms clears every etcd alarm of every member, including CORRUPT. Talos offers no way to
// select one.
func (s *Session) DisarmAlarms(ctx context.Context) error {
	return command(ctx, s, "disarming etcd's alarms", s.machine.EtcdAlarmDisarm, &emptypb.Empty{})
}
