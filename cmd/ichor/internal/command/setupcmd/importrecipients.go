package setupcmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"

	"ichor.maesh.dev/cmd/ichor/internal/author/rekey"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/userconfig"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

const chooseRecipients = "pass --recipient with the agent's public key and with yours, or --age-identity-out for a new identity"

// inheritRecipients encrypts to the recipients of a fleet that has an agent, which could not open a new identity's
// files. It takes only those that every cluster has, so that nobody with access to a part of the fleet gains more.
func inheritRecipients(ctx context.Context, a *cli.App, f *initFlags, dir string) error {
	if len(f.recipients) > 0 || f.identityOut != "" || f.setup.state.URL == "" {
		return nil
	}
	fleet, _ := cli.LoadTree(dir) // A file that does not decode hides no other cluster.
	if len(fleet.Clusters) == 0 {
		return nil
	}
	hasAgent, err := hasAgent(ctx, a, f.setup.state, fleet)
	if err != nil {
		return failure.New(fmt.Errorf("cannot tell whether an agent must be able to decrypt the new cluster: %w", err), chooseRecipients)
	}
	if !hasAgent {
		return nil
	}
	f.recipients, err = commonRecipients(os.DirFS(dir), fleet)
	if err != nil {
		return failure.New(fmt.Errorf("the fleet has an agent, but %w", err), chooseRecipients)
	}
	fmt.Fprintf(a.Err, "The fleet has an agent, so the secrets are encrypted to the %s that its clusters share.\n", plural.Count(len(f.recipients), "recipient"))
	return nil
}

// hasAgent reports whether an agent was the last to manage any of a fleet's clusters.
func hasAgent(ctx context.Context, a *cli.App, state cli.StateFlags, fleet *schema.Fleet) (bool, error) {
	config, err := userconfig.Load(a.Getenv)
	if err != nil {
		return false, err
	}
	state.Identities = config.Get("age-identity") // They may open the state's credentials.
	scrubber := scrub.New()
	store, err := state.Open(ctx, scrubber)
	if errors.Is(err, fs.ErrNotExist) && state.Credentials == "" {
		return false, nil // Nothing has used this state yet.
	}
	if err != nil {
		return false, err
	}
	defer func() { _ = store.Close() }()
	for _, c := range fleet.Clusters {
		beat, err := access.ReadHeartbeat(ctx, store, c.Metadata.Name)
		if err != nil {
			return false, scrubber.Error(err)
		}
		if !beat.RenewedAt.IsZero() && beat.Runner != statefile.RunnerApply {
			return true, nil
		}
	}
	return false, nil
}

func commonRecipients(tree fs.FS, fleet *schema.Fleet) (common []string, err error) {
	for n, c := range fleet.Clusters {
		_, recipients, err := rekey.RecipientsFor(tree, path.Join(path.Dir(c.Source.File), c.Spec.Secrets.File))
		if err != nil {
			return nil, err
		}
		keys := xslices.Map(recipients, func(r sealed.Recipient) string { return r.Text })
		if n == 0 {
			common = keys
		}
		common = slices.DeleteFunc(common, func(key string) bool { return !slices.Contains(keys, key) })
	}
	if len(common) == 0 {
		return nil, errors.New("its clusters share no recipient")
	}
	return common, nil
}
