package cli

import (
	"context"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/setup"
	"ichor.maesh.dev/statefile/objectstore"
)

// StateFlags say where the state is and how to get in.
type StateFlags struct {
	URL, Credentials, Endpoint, Region, CA, Addressing string
	Identities                                         []string
}

func (f *StateFlags) Add(cmd *cobra.Command) {
	f.AddPlace(cmd)
	cmd.Flags().StringSliceVar(&f.Identities, "age-identity", nil, "age identity or SSH key file that decrypts secrets (may be repeated)")
}

// AddPlace adds the flags that say where the state is, for a command that has its own for identities.
func (f *StateFlags) AddPlace(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.URL, "state", "", "state backend: s3://BUCKET/PREFIX or file:///PATH")
	flags.StringVar(&f.Credentials, "state-credentials", "", "plain or encrypted file with accessKeyID and secretAccessKey, reloaded on change (default: AWS_* variables)")
	flags.StringVar(&f.Endpoint, "state-endpoint", "", "S3 server URL (default: AWS)")
	flags.StringVar(&f.Region, "state-region", "", "region of the bucket")
	flags.StringVar(&f.CA, "state-ca", "", "CA certificate file for the S3 server")
	flags.StringVar(&f.Addressing, "state-addressing", "auto", "bucket addressing: auto, path or host")
}

// Load reads the age identities, if any.
func (f *StateFlags) Load() (*sealed.Identities, error) { return setup.LoadIdentities(f.Identities) }

// Typed are these flags as they were given, to be typed for another command.
func (f *StateFlags) Typed() string {
	text := ""
	for _, flag := range []struct{ name, value string }{{"state", f.URL}, {"state-credentials", f.Credentials}, {"state-endpoint", f.Endpoint}, {"state-region", f.Region},
		{"state-ca", f.CA}} {
		if flag.value != "" {
			text += " --" + flag.name + " " + remedy.Quote(flag.value)
		}
	}
	if f.Addressing != "" && f.Addressing != "auto" {
		text += " --state-addressing " + remedy.Quote(f.Addressing)
	}
	for _, file := range f.Identities {
		text += " --age-identity " + remedy.Quote(file)
	}
	return text
}

func (f *StateFlags) Backend() setup.Backend {
	return setup.Backend{URL: f.URL, Credentials: f.Credentials, Endpoint: f.Endpoint, Region: f.Region, CA: f.CA, Addressing: f.Addressing,
		Identities: f.Identities}
}

// Open opens the store for a command that is no agent. The keys become known to the scrubber.
func (f *StateFlags) Open(ctx context.Context, scrubber *scrub.Scrubber) (objectstore.Store, error) {
	return f.Backend().Open(ctx, scrubber, setup.ForCommand)
}
