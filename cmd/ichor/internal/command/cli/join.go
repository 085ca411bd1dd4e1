package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/userconfig"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/schema/teamfile"
)

// choosesState lists the commands whose --state is not that of the checkout in which they run.
var choosesState = []string{"agent", "import", "init"}

// OfferSharedState tells a user who has not chosen the repository's shared state how to save it.
func (a *App) OfferSharedState(cmd *cobra.Command) {
	flags := cmd.Flags()
	state := flags.Lookup("state")
	if state == nil || a.Typed["state"] != nil || a.Fleet.Dir == "" {
		return
	}
	if flags.Changed("base") || slices.Contains(choosesState, topCommand(cmd)) {
		return
	}
	checkout, err := gitsource.OpenCheckout(a.Fleet.Dir)
	if err != nil {
		return // A command that needs a checkout reports this.
	}
	team, err := userconfig.ReadTeam(checkout.Dir)
	if team != nil {
		for _, warning := range team.Warnings {
			fmt.Fprintf(a.Err, "warning: %s\n", a.Clean(warning))
		}
	}
	current := state.Value.String()
	switch {
	case err != nil:
		a.StateIsShared = true
		fmt.Fprintf(a.Err, "warning: cannot read where this fleet's state is: %s\n", a.Clean(err.Error()))
	case team == nil, team.State == current:
	case current != "":
		fmt.Fprintf(a.Err, "warning: %s names the state %s, but yours is %s; for a second fleet, set ICHOR_CONFIG to a new file\n",
			teamfile.Name, a.Clean(team.State), a.Clean(current))
	case team.Settings == nil:
		a.StateIsShared = true
		fmt.Fprintf(a.Err, "This fleet has a shared state. Correct %s, and run this command again to see its settings.\n\n", teamfile.Name)
	default:
		a.StateIsShared = true
		fmt.Fprintf(a.Err, "This fleet has a shared state. Check that %s names your team's server, which will receive your S3 keys. Then run:\n", teamfile.Name)
		PrintCommand(a.Err, "  ichor config set %s", a.Clean(strings.Join(xslices.Map(team.Settings, remedy.Quote), " ")))
		fmt.Fprint(a.Err, "Add state-credentials=FILE unless your keys are in the AWS_* variables, and age-identity=FILE if you have one.\n\n")
	}
}

// topCommand returns the first word of a command, such as "node".
func topCommand(cmd *cobra.Command) string { return strings.Fields(cmd.CommandPath() + " help")[1] }

// ErrNotJoined stops a command that would take a running cluster for a new one.
var ErrNotJoined = errors.New("no state is set, and this fleet has a shared one")

// UnsetForRun returns a hint that lists every setting which an operation without an agent needs and lacks, or "".
func UnsetForRun(state StateFlags, signers SignerFlags) string {
	var unset []string
	if state.URL == "" {
		unset = append(unset, "state=URL")
	}
	if len(state.Identities) == 0 {
		unset = append(unset, "age-identity=FILE")
	}
	if signers.Allowed == "" {
		unset = append(unset, "allowed-signers=FILE")
	}
	if len(unset) == 0 {
		return ""
	}
	return "without an agent, run 'ichor config set " + strings.Join(unset, " ") + "'"
}
