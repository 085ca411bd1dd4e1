package main

import (
	"context"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/agent/fileloader"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/internal/file/boundedfile"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/statefile"
)

// stateFlags say where the state is and how to get in.
type stateFlags struct {
	url, credentials, endpoint, region, ca, addressing string
	identities                                         []string
	// requests counts what is asked of the bucket; nil: nobody does.
	requests *statefile.Requests
	// raw disables the fallback for servers without conditional writes, so that a probe detects them.
	raw bool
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
func (f *stateFlags) load() (*sealed.Identities, error) { return access.LoadIdentities(f.identities) }

// typed are these flags as they were given, to be typed for another command.
func (f *stateFlags) typed() string {
	text := ""
	for _, flag := range []struct{ name, value string }{{"state", f.url}, {"state-credentials", f.credentials}, {"state-endpoint", f.endpoint}, {"state-region", f.region},
		{"state-ca", f.ca}} {
		if flag.value != "" {
			text += " --" + flag.name + " " + quoted(flag.value)
		}
	}
	if f.addressing != "" && f.addressing != "auto" {
		text += " --state-addressing " + quoted(f.addressing)
	}
	for _, file := range f.identities {
		text += " --age-identity " + quoted(file)
	}
	return text
}

// open opens the store. As agent it takes what only one agent may hold. The keys become known to the scrubber.
func (f *stateFlags) open(ctx context.Context, scrubber *scrub.Scrubber, agent bool) (statefile.Store, error) {
	if f.url == "" {
		return nil, cannot(fmt.Errorf("no state backend specified"), "set --state s3://bucket/prefix, or "+
			"--state file:///path for a trial")
	}
	where, err := statefile.ParseStoreURL(f.url)
	if err != nil {
		return nil, cannot(fmt.Errorf("--state %s: %w", f.url, err), "use s3://bucket/prefix or file:///path")
	}
	if where.Folder != "" {
		if _, err := os.Stat(where.Folder); err != nil && !agent { // who only looks makes no folder out of a slip in its name
			return nil, cannot(fmt.Errorf("--state: %w", err), "use the agent's state directory, or create it if no "+
				"agent has run yet")
		}
		store, err := statefile.OpenFolder(where.Folder, statefile.FolderOptions{Agent: agent})
		if err != nil {
			return nil, cannot(err, "")
		}
		return store, nil
	}
	config := statefile.S3Config{Endpoint: f.endpoint, Region: f.region, Bucket: where.Bucket, Prefix: where.Prefix, Addressing: f.addressing,
		Requests: f.requests, Use: statefile.BucketOfState}
	if f.ca != "" {
		config.CA, err = boundedfile.Read(f.ca)
		if err != nil {
			return nil, cannot(fmt.Errorf("--state-ca: %w", err), "")
		}
	}
	if f.credentials != "" {
		if config.Credentials, err = f.keys(scrubber); err != nil {
			return nil, cannot(fmt.Errorf("--state-credentials %s: %w", f.credentials, err), "")
		}
		if len(config.CA) == 0 {
			config.CA = config.Credentials.CA
		}
	}
	scrubber.Add(os.Getenv("AWS_SECRET_ACCESS_KEY"), os.Getenv("AWS_SESSION_TOKEN"))
	store, err := statefile.OpenS3(ctx, config)
	if err != nil {
		return nil, cannot(scrubber.Error(err), "")
	}
	if !agent && !f.raw { // The state may be that of a --single-agent.
		store = statefile.OptionalConditions(store)
	}
	return store, nil
}

// keys reads --state-credentials. The result follows later changes of the file.
func (f *stateFlags) keys(scrubber *scrub.Scrubber) (*statefile.S3Credentials, error) {
	loader := &fileloader.Loader[*statefile.S3Credentials]{What: "reading the file", Files: []string{f.credentials}}
	loader.Read = func() (*statefile.S3Credentials, error) {
		identities, err := f.load()
		if err != nil {
			return nil, err
		}
		keys, err := access.ReadS3Keys(f.credentials, identities)
		if err != nil {
			return nil, err
		}
		scrubber.Add(keys.SecretAccessKey, keys.SessionToken)
		if info, err := os.Stat(f.credentials); err == nil && info.Mode().IsRegular() { // a pipe can be read only once
			keys.Reload = loader.Load
		}
		return keys, nil
	}
	return loader.Load()
}
