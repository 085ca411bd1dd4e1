package gitsource

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"

	"ichor.maesh.dev/internal/git/gitexec"
	"ichor.maesh.dev/internal/text/printable"
)

// ErrNoGit means that the git executable is not installed.
var ErrNoGit = errNoGit

// userGit is the road of a checkout: the user's own git speaks to the server, with the user's credentials, keys, proxies and
// signing. Objects go into the checkout's store, and where the server's branch stands is noted as after any push; files, index and
// branches stay as they are.
type userGit struct {
	gitCommand
	checkout *Checkout
	// remote is the remote's name in the checkout, url its URL without anything secret.
	remote, url string
	// signs says that the user signs commits, partial that the checkout leaves out objects until they are asked for.
	signs, partial bool
	store          *store
	// seen is where branches stood when they were last asked for.
	seen map[string]plumbing.Hash
}

// RemoteOptions configures [Checkout.Remote].
type RemoteOptions struct {
	// Name is the remote's name. It defaults to the current branch's remote, then origin, then the
	// only remote.
	Name string
	// Prompts lets git ask for a password or passphrase on the terminal.
	Prompts bool
	// ReadOnly indicates that no files will be added, so no author is required.
	ReadOnly bool
}

// Remote returns the checkout's remote, accessed through the user's git. It returns [ErrNoGit] if
// git is not installed. Unless ReadOnly is set, it fails immediately if git has no commit author.
func (c *Checkout) Remote(ctx context.Context, options RemoteOptions) (*Remote, error) {
	if !gitexec.Installed() {
		return nil, ErrNoGit
	}
	c, err := openWithGit(c.Dir) // go-git may have opened it, and would miss newly fetched packs.
	if err != nil {
		return nil, err
	}
	u := &userGit{gitCommand: gitCommand{dir: c.Dir, prompts: options.Prompts}, checkout: c, store: c.store, remote: options.Name, seen: map[string]plumbing.Hash{}}
	err = u.find(ctx)
	if err == nil && !options.ReadOnly {
		err = u.known(ctx)
	}
	if err != nil {
		return nil, err
	}
	return &Remote{road: u, pushed: map[string]bool{}}, nil
}

// find learns what the checkout's configuration says.
func (u *userGit) find(ctx context.Context) error {
	if format, _ := u.run(ctx, nil, "rev-parse", "--show-object-format"); format == "sha256" {
		return fmt.Errorf("the checkout %s uses SHA-256 object names, and the agent fetches only SHA-1 repositories", u.dir)
	}
	if u.remote == "" {
		if err := u.findRemote(ctx); err != nil {
			return err
		}
	}
	url, err := u.run(ctx, nil, "remote", "get-url", "--push", u.remote)
	if err != nil {
		return fmt.Errorf("the checkout %s has no remote %s: %w", u.checkout.Dir, printable.Text(u.remote), err)
	}
	u.url = withoutSecrets(url)
	signs, err := u.run(ctx, nil, "config", "--type=bool", "--default=false", "--get", "commit.gpgSign")
	if err != nil {
		return fmt.Errorf("cannot read commit.gpgSign: %w", err)
	}
	u.signs = signs == "true"
	promised, err := u.run(ctx, nil, "config", "--type=bool", "--default=false", "--get", "remote."+u.remote+".promisor")
	u.partial = err == nil && promised == "true"
	return nil
}

// errNobody stands for what git itself says to it, which is a page.
var errNobody = errors.New("no commit author is set: " +
	`run git config --global user.name "Your Name" and git config --global user.email you@example.com`)

// known says what git lacks to make commits.
func (u *userGit) known(ctx context.Context) error {
	for _, who := range []string{"GIT_AUTHOR_IDENT", "GIT_COMMITTER_IDENT"} {
		_, err := u.run(ctx, nil, "var", who)
		switch {
		case err == nil:
		case strings.Contains(err.Error(), "dentity unknown"), strings.Contains(err.Error(), "empty ident"), strings.Contains(err.Error(), "auto-detection is disabled"):
			return errNobody
		default:
			return fmt.Errorf("cannot get the committer from git: %w", err)
		}
	}
	return nil
}

func (u *userGit) findRemote(ctx context.Context) error {
	if name := u.checkout.repository.upstream(); name != "" && name != "." {
		u.remote = name
		return nil
	}
	names, err := u.run(ctx, nil, "remote")
	if err != nil {
		return fmt.Errorf("cannot read the remotes of the checkout %s: %w", u.checkout.Dir, err)
	}
	all := strings.Fields(names)
	switch {
	case slices.Contains(all, "origin"):
		u.remote = "origin"
	case len(all) == 1:
		u.remote = all[0]
	case len(all) == 0:
		return fmt.Errorf("the checkout %s has no remote to push to; add one with 'git remote add origin URL'", u.checkout.Dir)
	default:
		return fmt.Errorf("the checkout %s has %d remotes (%s), and none is named origin; specify one", u.checkout.Dir, len(all), printable.Text(strings.Join(all, ", ")))
	}
	return nil
}

func (u *userGit) shown() string   { return u.url }
func (u *userGit) objects() *store { return u.store }
func (u *userGit) close() error    { return nil }

func (u *userGit) defaultBranch(ctx context.Context) (string, error) {
	out, err := u.run(ctx, nil, "ls-remote", "--symref", "--", u.remote, "HEAD")
	if err != nil {
		return "", u.failed("asking", err)
	}
	branch := ""
	for line := range strings.Lines(out) {
		if rest, found := strings.CutPrefix(line, "ref: refs/heads/"); found {
			branch, _, _ = strings.Cut(rest, "\t")
		} else if hash, name, _ := strings.Cut(strings.TrimSpace(line), "\t"); branch != "" && name == "HEAD" && isHash(hash) {
			u.seen[branch] = plumbing.NewHash(hash)
		}
	}
	if branch != "" {
		return branch, nil
	}
	return "", fmt.Errorf("%s has no default branch; specify the branch that the agent watches", u.url)
}

func (u *userGit) tip(ctx context.Context, branch string, fresh bool) (plumbing.Hash, error) {
	ref := "refs/heads/" + branch
	hash := u.seen[branch]
	for range pushAttempts {
		if fresh || hash.IsZero() {
			var err error
			if hash, err = u.look(ctx, ref); err != nil || hash.IsZero() {
				return plumbing.ZeroHash, err
			}
		}
		if u.seen[branch] = hash; u.store.has(hash) {
			return hash, u.complete(ctx, hash)
		}
		// Without a place to go to, what is fetched moves no ref.
		_, err := u.run(ctx, nil, "fetch", "--quiet", "--no-tags", "--no-write-fetch-head", "--no-auto-gc", "--no-recurse-submodules", "--refmap=", "--",
			u.remote, ref)
		if err != nil {
			return plumbing.ZeroHash, u.failed("fetching from", err)
		}
		if u.store.has(hash) {
			return hash, u.complete(ctx, hash)
		}
		fresh = true // it has moved in between
	}
	return plumbing.ZeroHash, fmt.Errorf("branch %s of %s moved during every fetch; try again", branch, u.url)
}

// complete fetches what a partial clone has left out of a commit's files, all at once.
func (u *userGit) complete(ctx context.Context, commit plumbing.Hash) error {
	if !u.partial {
		return nil
	}
	out, err := u.run(ctx, nil, "rev-list", "--objects", "--no-walk", "--missing=print", commit.String())
	if err != nil {
		return u.failed("reading a commit of", err)
	}
	var missing strings.Builder
	for line := range strings.Lines(out) {
		if hash, is := strings.CutPrefix(strings.TrimSpace(line), "?"); is {
			missing.WriteString(hash + "\n")
		}
	}
	if missing.Len() == 0 {
		return nil
	}
	_, err = u.run(ctx, []byte(missing.String()), "-c", "fetch.negotiationAlgorithm=noop", "fetch", "--quiet", "--no-tags", "--no-write-fetch-head", "--no-auto-gc",
		"--no-recurse-submodules", "--refmap=", "--filter=blob:none", "--stdin", "--", u.remote)
	if err != nil {
		return u.failed("fetching from", err)
	}
	return nil
}

// look asks where a branch stands.
func (u *userGit) look(ctx context.Context, ref string) (plumbing.Hash, error) {
	out, err := u.run(ctx, nil, "ls-remote", "--", u.remote, ref)
	if err != nil {
		return plumbing.ZeroHash, u.failed("asking", err)
	}
	for line := range strings.Lines(out) {
		if hash, name, found := strings.Cut(strings.TrimSpace(line), "\t"); found && name == ref && isHash(hash) {
			return plumbing.NewHash(hash), nil
		}
	}
	return plumbing.ZeroHash, nil
}

func (u *userGit) write(kind plumbing.ObjectType, data []byte) (plumbing.Hash, error) {
	// --literally keeps the unusual modes that old trees may have.
	out, err := u.run(context.Background(), data, "hash-object", "-w", "--literally", "-t", kind.String(), "--stdin")
	return plumbing.NewHash(out), err
}

func (u *userGit) commit(ctx context.Context, tree, parent plumbing.Hash, addition Addition) (plumbing.Hash, error) {
	arguments := []string{"commit-tree", tree.String(), "-p", parent.String()}
	if u.signs {
		arguments = append(arguments, "-S")
	}
	out, err := u.run(ctx, []byte(addition.Message), append(arguments, "-F", "-")...)
	if err != nil {
		return plumbing.ZeroHash, err
	}
	if !isHash(out) {
		return plumbing.ZeroHash, fmt.Errorf("git returned the invalid commit hash %.60q", out)
	}
	commit := plumbing.NewHash(out)
	if u.signs || addition.Sign == nil {
		return commit, nil
	}
	object, err := u.store.read(commit, plumbing.CommitObject, maxMeta)
	if err != nil {
		return plumbing.ZeroHash, err
	}
	if object, err = addition.signed(object); err != nil {
		return plumbing.ZeroHash, err
	}
	return u.write(plumbing.CommitObject, object)
}

func (u *userGit) send(ctx context.Context, branch string, old, commit plumbing.Hash) error {
	expected := ""
	if !old.IsZero() {
		expected = old.String()
	}
	ref := "refs/heads/" + branch
	// The lease only narrows: the commit stands on what is expected there, so nothing is rewound.
	_, err := u.run(ctx, nil, "push", "--quiet", "--no-verify", "--no-follow-tags", "--recurse-submodules=no", "--force-with-lease="+ref+":"+expected, "--",
		u.remote, commit.String()+":"+ref)
	if err != nil {
		return u.failed("pushing to branch "+branch+" of", err)
	}
	return nil
}

func (u *userGit) failed(doing string, err error) error {
	hint := ""
	text := strings.ToLower(err.Error())
	switch {
	case strings.Contains(text, "protected branch") || strings.Contains(text, "pre-receive hook declined") || strings.Contains(text, "protected ref"):
		hint = "; if the branch is protected, push to another one with --branch, and merge that"
	case strings.Contains(text, "authentication failed") || strings.Contains(text, "could not read username") || strings.Contains(text, "permission denied"):
		hint = "; check that 'git push' works here"
	}
	return fmt.Errorf("%s %s with git failed: %w%s", doing, u.url, err, hint)
}
