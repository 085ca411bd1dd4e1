package setupcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/crypto/ssh"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/localpath"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/userconfig"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/worktree"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/file/fileurl"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/statefile/objectstore"
)

// initSetup is the part of init and import that commits the files and saves the user's defaults.
type initSetup struct {
	commit, save bool
	viaState     bool
	state        cli.StateFlags
	key          string
	flags        *pflag.FlagSet

	// prepareSetup sets these.
	tree worktree.Tree
	// isNew is set if there is no repository yet. remote is empty if it has none.
	isNew      bool
	remote     string
	config     *userconfig.File
	signerLine string
	// teamFile is nil unless the saved state is in a bucket.
	teamFile []byte
	// addedTo is the fleet that gets a new cluster. It is empty if files are recovered from a backup.
	addedTo string
}

func (s *initSetup) add(cmd *cobra.Command) {
	s.flags = cmd.Flags()
	s.flags.BoolVar(&s.commit, "commit", false, "commit the new files, in a new repository if there is none")
	s.flags.BoolVar(&s.save, "save-config", false, "save the repository, state, backup directory and new identity as your defaults, and allow --key to sign")
	s.flags.StringVar(&s.key, "key", "", "SSH key that may sign the cluster's operations (default: your default SSH key)")
	s.flags.BoolVar(&s.viaState, "via-state", false, "with --save-config, deliver operations through the state backend, for a protected branch")
	s.state.AddPlace(cmd)
	cli.AddGitCredentials(s.flags, &gitsource.Config{})
}

// prepareSetup finds errors before init writes anything.
func prepareSetup(ctx context.Context, a *cli.App, f *initFlags, dir string, keys *initKeys) (err error) {
	s := &f.setup
	s.tree = worktree.Tree{Dir: localpath.RepositoryAround(dir)}
	if err := f.backup.parse(s.tree.Dir); err != nil {
		return err
	}
	canCommit := s.tree.CanCommit
	if checkout, err := gitsource.OpenCheckout(s.tree.Dir); err == nil {
		s.remote, _ = checkout.RemoteURL("") // A trial needs no remote.
	} else {
		s.isNew, canCommit = true, worktree.Tree{Dir: os.TempDir()}.HasAuthor
	}
	if s.commit {
		if err := canCommit(ctx); err != nil {
			return fmt.Errorf("--commit: %w", err)
		}
	}
	if !s.save {
		for _, name := range []string{"state", "via-state"} {
			if s.flags.Changed(name) && !a.IsDefault(name) {
				return failure.New(fmt.Errorf("--%s has no effect without --save-config", name), "pass --save-config")
			}
		}
		return nil
	}
	if s.config, err = userconfig.Load(a.Getenv); err != nil {
		return err
	}
	if s.config.Path == "" {
		return userconfig.ErrNoPath
	}
	values, err := initDefaults(ctx, a, f, dir, keys)
	if err != nil {
		return err
	}
	s.key = cmp.Or(s.key, a.DefaultSSHKey())
	signers := cmp.Or(cmp.Or(s.config.Get("allowed-signers")...), strings.TrimSuffix(s.config.Path, ".yaml")+".allowed_signers")
	if public := cli.PublicKeyOf(s.key); public != nil {
		principal := notPrincipal.ReplaceAllString(UserName(ctx, a, s.tree.Dir), "_")
		s.signerLine = fmt.Sprintf(`%s namespaces="ichor-*@%s" %s`, principal, f.cluster, ssh.MarshalAuthorizedKey(public))
		if _, err := operation.ParseAllowedSigners(s.key, []byte(s.signerLine)); err != nil {
			return failure.New(err, "select another key with --key")
		}
		values["key"], values["allowed-signers"] = []string{s.key}, []string{signers}
	} else if s.key != "" {
		return failure.New(fmt.Errorf("%s is not an SSH key", s.key), "select another key with --key")
	}
	for _, file := range []string{s.config.Path, signers} {
		if localpath.Within(s.tree.Dir, file) {
			return failure.New(fmt.Errorf("%s is inside the fleet repository", file), "keep it elsewhere: push access must not grant trust")
		}
	}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if err := s.config.Set(key, values[key]...); err != nil {
			return err
		}
	}
	s.teamFile, err = s.config.MarshalTeam()
	return err
}

var (
	notPrincipal = regexp.MustCompile(`[^\w@.+-]`)
	sshRemote    = regexp.MustCompile(`^(ssh://|[^/\\:]+@[^/\\]+:)`)
)

// initDefaults returns the config values for the repository, the state, the backups and the identity.
func initDefaults(ctx context.Context, a *cli.App, f *initFlags, dir string, keys *initKeys) (map[string][]string, error) {
	s := &f.setup
	local := fileurl.Native.URL(localpath.Resolved(s.tree.Dir))
	if saved := cmp.Or(s.config.Get("agent.repo")...); fileurl.Native.Parse(saved) == localpath.Resolved(s.tree.Dir) {
		local = saved // A saved path may be unescaped.
	}
	remote := s.remote
	if _, err := userconfig.Parse("agent.repo", []string{remote}); err != nil {
		remote = local // There is no remote, or none that an agent can fetch from.
	}
	s.state.URL = cmp.Or(s.state.URL, userconfig.DefaultState(a.Getenv))
	if _, err := objectstore.ParseStoreURL(s.state.URL); err != nil {
		return nil, failure.New(errors.New("--save-config needs a valid --state"), "use s3://BUCKET/PREFIX or file:///PATH")
	}
	if s.config.Differs("state", s.state.URL) || s.config.Differs("agent.repo", remote) && s.config.Differs("agent.repo", local) {
		return nil, failure.New(fmt.Errorf("%s belongs to another fleet", s.config.Path), "set ICHOR_CONFIG to a new file for this one")
	}
	values := map[string][]string{"agent.repo": {remote}, "state": {s.state.URL}}
	if remote != local {
		values["checkout"] = []string{localpath.Resolved(s.tree.Dir)}
	}
	if remote == local && s.config.Get("agent.repo") == nil {
		if branch := s.tree.Branch(ctx); s.isNew || branch != "" {
			values["agent.branch"] = []string{cmp.Or(branch, "main")}
		}
	}
	if root := f.backup.where.Folder; root != "" {
		if s.config.Differs("backup-root", root) {
			return nil, failure.New(fmt.Errorf("%s has another backup-root", s.config.Path), "pass --backup-to "+remedy.Quote(s.config.Get("backup-root")[0]))
		}
		values["backup-root"] = []string{root}
	}
	if sshRemote.MatchString(remote) {
		for key, file := range map[string]string{"agent.ssh-key": a.DefaultSSHKey(), "agent.known-hosts": a.SSHFile("known_hosts")} {
			if file != "" && s.config.Get(key) == nil {
				values[key] = []string{file}
			}
		}
	}
	for _, key := range userconfig.Keys() {
		if flag := s.flags.Lookup(userconfig.Flag(key)); flag != nil && flag.Changed {
			values[key] = cli.FlagValues(flag)
		}
	}
	if keys.out != "" {
		values["age-identity"] = append(s.config.Get("age-identity"), keys.out)
	}
	// A fleet that already covers the whole repository must not be narrowed to the new directory.
	paths := s.config.Get("path")
	if sub, err := filepath.Rel(localpath.Resolved(s.tree.Dir), localpath.Resolved(dir)); err == nil && (paths != nil || sub != "." && s.config.Get("agent.repo") == nil) {
		values["path"] = slices.Compact(slices.Sorted(slices.Values(append(paths, filepath.ToSlash(sub)))))
	}
	return values, nil
}

// finishSetup runs after the repository's files are written.
func finishSetup(ctx context.Context, a *cli.App, f *initFlags, written []string) error {
	s := &f.setup
	if root := f.backup.where.Folder; root != "" && s.addedTo != "" {
		fmt.Fprintf(a.Err, "Backups go to %s.\n", a.Clean(filepath.Join(root, f.cluster)))
	}
	if s.save {
		if err := s.write(); err != nil {
			return failure.New(err, "the repository is written; set your defaults with 'ichor config set'")
		}
		fmt.Fprintf(a.Err, "Saved your defaults in %s.\n", a.Clean(s.config.Path))
		if s.signerLine == "" {
			fmt.Fprintln(a.Err, "No SSH key found: signed operations are refused until you set allowed-signers.")
		} else {
			fmt.Fprintf(a.Err, "Allowed %s to sign operations for %s.\n", a.Clean(s.key), f.cluster)
		}
	}
	if s.commit {
		if s.isNew {
			if err := s.tree.Init(ctx); err != nil {
				return failure.New(err, "the files are written; create a repository and commit them")
			}
		}
		files := slices.DeleteFunc(slices.Clone(written), func(file string) bool { return !localpath.Within(s.tree.Dir, file) })
		if err := checkNewCluster(a, s.addedTo, files); err != nil {
			return err
		}
		if err := s.tree.Commit(ctx, "Add cluster "+f.cluster, files); err != nil {
			return failure.New(err, "the files are written; commit them")
		}
		fmt.Fprintf(a.Err, "Committed %d files.\n", len(files))
	}
	return nil
}

func (s *initSetup) write() error {
	if err := s.config.Save(); err != nil {
		return err
	}
	if where, _ := objectstore.ParseStoreURL(s.state.URL); where.Folder != "" {
		if err := os.MkdirAll(where.Folder, 0o700); err != nil {
			return err
		}
	}
	if s.signerLine == "" {
		return nil
	}
	file, err := os.OpenFile(s.config.Get("allowed-signers")[0], os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	_, err = file.WriteString("\n" + s.signerLine) // The last line may lack its newline.
	return errors.Join(err, file.Close())
}
