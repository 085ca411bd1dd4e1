package web

import (
	"context"
	"errors"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/web/ui"
)

// site returns the read-only pages.
func (s *Server) site() *ui.Site {
	site := &ui.Site{Read: s.pageData, History: s.pageHistory, Now: s.config.Clock.Now, Scrubber: s.config.Scrubber, Version: s.config.Version, CommitURL: s.config.CommitURL}
	if s.access.login != nil {
		site.User = s.access.login.User
	}
	return site
}

func (s *Server) pageHistory(ctx context.Context, cluster string) ([]clusterstate.HistoryEntry, error) {
	from := s.sources.Load()
	if from == nil {
		return nil, errors.New("the agent is starting")
	}
	for _, c := range from.agent.Report().Clusters {
		if c.Name == cluster && c.History != nil {
			return clusterstate.Journal{Entries: c.History, Reverts: c.Reverts}.Changes(), nil
		}
	}
	return from.stored.history(ctx, cluster)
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
