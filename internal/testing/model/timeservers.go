package model

import (
	"context"
	"time"

	"ichor.maesh.dev/talos"
)

// DeadTimeServer never answers.
const DeadTimeServer = "dead-ntp.example.com"

// CheckTimeServers queries the servers of the active config, whether or not the time is in sync already.
func (c Client) CheckTimeServers(ctx context.Context, target talos.Target) (problem string, err error) {
	err = c.connect(ctx, target, "TimeCheck", 15*time.Second, func(m *Machine) error {
		if !m.Answers() {
			return ErrNoAnswer
		}
		if !m.timeServerAnswers() {
			problem = "none of its time servers answers"
		}
		return nil
	})
	return problem, err
}
