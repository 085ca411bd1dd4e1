package main

import (
	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/operate/foreground"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/reconcile/runop"
	"ichor.maesh.dev/statefile"
)

// followFlags say how an operation is followed.
type followFlags struct {
	follow           bool
	agent, tokenFile string
}

func (f *followFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.BoolVarP(&f.follow, "follow", "f", false, "print progress until the operation ends or pauses, running it if there is no agent; exit 1 unless it completes")
	flags.StringVar(&f.agent, "agent", "", "follow through the agent at this URL, instead of the state")
	flags.StringVar(&f.tokenFile, "agent-token-file", "", "file with an access token for --agent")
}

// look says how a cluster stands: by an agent where one is named, else by the state.
func (r *runOpRun) look() runop.Look {
	cluster := r.Draft.Target.Cluster
	if r.f.follow.agent != "" {
		return r.f.follow.askAgent(cluster.Name())
	}
	reader := status.StatusReader{Store: r.store, ProtectedBranch: r.branchIsProtected, Sealer: func(string) (*statefile.Sealer, error) {
		return access.FleetSealer(r.workspace.Fleet, cluster.Object, r.f.state.identities)
	}}
	return foreground.LookInState(reader, cluster.Name(), r.scrubber.Error)
}

func (f *followFlags) askAgent(cluster string) runop.Look {
	return foreground.LookAtAgent(f.agent, f.tokenFile, cluster)
}
