package operationcmd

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
	Follow           bool
	Agent, tokenFile string
}

func (f *followFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.BoolVarP(&f.Follow, "follow", "f", false, "print progress until the operation ends or pauses, running it if there is no agent; exit 1 unless it completes")
	flags.StringVar(&f.Agent, "agent", "", "follow through the agent at this URL, instead of the state")
	flags.StringVar(&f.tokenFile, "agent-token-file", "", "file with an access token for --agent")
}

// look says how a cluster stands: by an agent where one is named, else by the state.
func (r *RunOpRun) look() runop.Look {
	cluster := r.Draft.Target.Cluster
	if r.Flags.Follow.Agent != "" {
		return r.Flags.Follow.askAgent(cluster.Name())
	}
	reader := status.StatusReader{Store: r.store, ProtectedBranch: r.BranchIsProtected, Sealer: func(string) (*statefile.Sealer, error) {
		return access.FleetSealer(r.workspace.Fleet, cluster.Object, r.Flags.State.Identities)
	}}
	return foreground.LookInState(reader, cluster.Name(), r.Scrubber.Error)
}

func (f *followFlags) askAgent(cluster string) runop.Look {
	return foreground.LookAtAgent(f.Agent, f.tokenFile, cluster)
}
