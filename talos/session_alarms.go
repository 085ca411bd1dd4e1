package talos

import (
	"context"

	"google.golang.org/protobuf/types/known/emptypb"
)

// DisarmAlarms clears every etcd alarm of every member, including CORRUPT. Talos offers no way to
// select one.
func (s *Session) DisarmAlarms(ctx context.Context) error {
	const doing = "disarming etcd's alarms"
	if err := s.configuredOnly(); err != nil {
		return s.failed(doing, err)
	}
	reply, err := s.machine.EtcdAlarmDisarm(ctx, &emptypb.Empty{})
	_, err = single(reply.GetMessages(), err)
	return s.failed(doing, err)
}
