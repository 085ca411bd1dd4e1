package main

import (
	"context"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/setup"
	"ichor.maesh.dev/statefile/objectstore"
)

// stateFlags say where the state is and how to get in.
type stateFlags struct {
	url, credentials, endpoint, region, ca, addressing string
	identities                                         []string
}

func (f *stateFlags) add(cmd *cobra.Command) {
	f.addPlace(cmd)
	cmd.Flags().StringSliceVar(&f.identities, "age-identity", nil, "age identity or SSH key file that decrypts secrets (may be repeated)")
}

// addPlace adds the flags that say where the state is, for a command that has its own for identities.
func (f *stateFlags) addPlace(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.url, "state", "", "state backend: s3://BUCKET/PREFIX or file:///PATH")
	flags.StringVar(&f.credentials, "state-credentials", "", "plain or encrypted file with accessKeyID and secretAccessKey, reloaded on change (default: AWS_* variables)")
	flags.StringVar(&f.endpoint, "state-endpoint", "", "S3 server URL (default: AWS)")
	flags.StringVar(&f.region, "state-region", "", "region of the bucket")
	flags.StringVar(&f.ca, "state-ca", "", "CA certificate file for the S3 server")
	flags.StringVar(&f.addressing, "state-addressing", "auto", "bucket addressing: auto, path or host")
}

// load reads the age identities, if any.
func (f *stateFlags) load() (*sealed.Identities, error) { return setup.LoadIdentities(f.identities) }

// typed are these flags as they were given, to be typed for another command.
func (f *stateFlags) typed() string {
	text := ""
	for _, flag := range []struct{ name, value string }{{"state", f.url}, {"state-credentials", f.credentials}, {"state-endpoint", f.endpoint}, {"state-region", f.region},
		{"state-ca", f.ca}} {
		if flag.value != "" {
			text += " --" + flag.name + " " + remedy.Quote(flag.value)
		}
	}
	if f.addressing != "" && f.addressing != "auto" {
		text += " --state-addressing " + remedy.Quote(f.addressing)
	}
	for _, file := range f.identities {
		text += " --age-identity " + remedy.Quote(file)
	}
	return text
}

func (f *stateFlags) backend() setup.Backend {
	return setup.Backend{URL: f.url, Credentials: f.credentials, Endpoint: f.endpoint, Region: f.region, CA: f.ca, Addressing: f.addressing,
		Identities: f.identities}
}

// open opens the store for a command that is no agent. The keys become known to the scrubber.
func (f *stateFlags) open(ctx context.Context, scrubber *scrub.Scrubber) (objectstore.Store, error) {
	return f.backend().Open(ctx, scrubber, setup.ForCommand)
}
