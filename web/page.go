package web

import (
	"context"

	"ichor.maesh.dev/internal/ui"
)

// site returns the read-only pages.
func (s *Server) site() *ui.Site {
	site := &ui.Site{Read: s.pageData, Now: s.config.Clock.Now, Scrubber: s.config.Scrubber, Version: s.config.Version}
	if s.access.login != nil {
		site.User = s.access.login.User
	}
	return site
}

func (s *Server) pageData(ctx context.Context, cluster string) ui.Data {
	from, report, status := s.readCluster(ctx, cluster)
	own := s.agentStatus(from, report)
	agent := &ui.Agent{Commit: own.Git.Commit, Subject: own.Git.Subject, Author: own.Git.Author, LastPoll: own.Git.LastPoll}
	for _, lease := range own.Leases {
		agent.Leases = append(agent.Leases, ui.Lease{Shard: lease.Shard, Held: lease.Held, Holder: lease.Holder})
	}
	return ui.Data{Clusters: status.Clusters, Problems: own.Problems, Agent: agent}
}
