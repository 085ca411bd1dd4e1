package main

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

// offerSharedState tells a user who has not chosen the repository's shared state how to save it.
func (a *app) offerSharedState(cmd *cobra.Command) {
	flags := cmd.Flags()
	state := flags.Lookup("state")
	if state == nil || a.typed["state"] != nil || a.fleet.Dir == "" {
		return
	}
	if flags.Changed("base") || slices.Contains(choosesState, topCommand(cmd)) {
		return
	}
	checkout, err := gitsource.OpenCheckout(a.fleet.Dir)
	if err != nil {
		return // A command that needs a checkout reports this.
	}
	team, err := userconfig.ReadTeam(checkout.Dir)
	if team != nil {
		for _, warning := range team.Warnings {
			fmt.Fprintf(a.err, "warning: %s\n", a.clean(warning))
		}
	}
	current := state.Value.String()
	switch {
	case err != nil:
		a.stateIsShared = true
		fmt.Fprintf(a.err, "warning: cannot read where this fleet's state is: %s\n", a.clean(err.Error()))
	case team == nil, team.State == current:
	case current != "":
		fmt.Fprintf(a.err, "warning: %s names the state %s, but yours is %s; for a second fleet, set ICHOR_CONFIG to a new file\n",
			teamfile.Name, a.clean(team.State), a.clean(current))
	case team.Settings == nil:
		a.stateIsShared = true
		fmt.Fprintf(a.err, "This fleet has a shared state. Correct %s, and run this command again to see its settings.\n\n", teamfile.Name)
	default:
		a.stateIsShared = true
		fmt.Fprintf(a.err, "This fleet has a shared state. Check that %s names your team's server, which will receive your S3 keys. Then run:\n", teamfile.Name)
		printCommand(a.err, "  ichor config set %s", a.clean(strings.Join(xslices.Map(team.Settings, remedy.Quote), " ")))
		fmt.Fprint(a.err, "Add state-credentials=FILE unless your keys are in the AWS_* variables, and age-identity=FILE if you have one.\n\n")
	}
}

// topCommand returns the first word of a command, such as "node".
func topCommand(cmd *cobra.Command) string { return strings.Fields(cmd.CommandPath() + " help")[1] }

// errNotJoined stops a command that would take a running cluster for a new one.
var errNotJoined = errors.New("no state is set, and this fleet has a shared one")

// unsetForRun returns a hint that lists every setting which an operation without an agent needs and lacks, or "".
func unsetForRun(state stateFlags, signers signerFlags) string {
	var unset []string
	if state.url == "" {
		unset = append(unset, "state=URL")
	}
	if len(state.identities) == 0 {
		unset = append(unset, "age-identity=FILE")
	}
	if signers.allowed == "" {
		unset = append(unset, "allowed-signers=FILE")
	}
	if len(unset) == 0 {
		return ""
	}
	return "without an agent, run 'ichor config set " + strings.Join(unset, " ") + "'"
}
