package submit

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"

	"k8s.io/utils/clock"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/worktree"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/schema"
)

// WorkspaceOptions locate a fleet repository.
type WorkspaceOptions struct {
	// Repo is the path of a checkout or the URL of a repository.
	Repo string
	// Remote names the checkout's remote. The default is that of its branch, or origin.
	Remote string
	// Watched is the branch that the agent watches. The default is the server's default branch.
	Watched string
	// Paths are the directories that hold documents. The default is the whole repository.
	Paths []string
	// Cluster, if set, is the only cluster whose document and operations the caller reads.
	Cluster string
	// Offline reads the checkout without contacting the server.
	Offline bool
	// Local reads the checkout's HEAD, because that is what the cluster follows. It implies Offline.
	Local bool
	// Push requires a reachable server. Submitting to [Git] needs it.
	Push bool
	// Git holds credentials to use instead of the user's Git configuration.
	Git gitsource.Config
	// GitPrompts lets the git program ask for credentials.
	GitPrompts bool
	// Author overrides the configured name or email for commits made without the git program.
	Author gitsource.Author
	Clock  clock.WithTicker
}

// Workspace is a fleet at one commit and the repository that it was read from.
type Workspace struct {
	Fleet *schema.Fleet
	// Watched is the branch that the agent watches. It may be empty if the server was not reached.
	Watched string
	// ReadAt describes the branch and commit for display.
	ReadAt string
	// Warnings report that the fleet may be stale or incomplete.
	Warnings []string
	// Unreached is why the checkout was read in place of its server, or nil.
	Unreached error

	remote    *gitsource.Remote // nil if remoteErr is set
	remoteErr error
	checkout  *gitsource.Checkout // nil if opened by URL
	revision  *gitsource.Revision
	roots     []string
	// newest is the fleet of revision, and problems are its files that do not decode.
	newest   *schema.Fleet
	problems []schema.Problem
	// leavesChanges is set if Fleet is that of the applied commit, and later commits change the cluster.
	leavesChanges bool
}

var (
	errNoSuchBranch = errors.New("branch not found")
	scpLike         = regexp.MustCompile(`^[^/\\]+@[^/\\]+:.`)
)

// OpenWorkspace reads the fleet at the tip of the watched branch. If the server is unreachable and
// Push is not set, it falls back to the checkout.
func OpenWorkspace(ctx context.Context, o WorkspaceOptions) (*Workspace, error) {
	w := &Workspace{roots: []string{"."}}
	if len(o.Paths) > 0 {
		w.roots = o.Paths
	}
	if o.Local {
		o.Offline, o.Push = true, false
	}
	if o.Offline && o.Push {
		return nil, failure.New(errors.New("cannot push with --offline"), "add --via-state, --no-push, --print or --dry-run")
	}
	if err := w.findRemote(ctx, &o); err != nil {
		return nil, err
	}
	if w.remoteErr == nil {
		w.remoteErr = w.readTip(ctx, &o)
	}
	if errors.Is(w.remoteErr, errNoSuchBranch) {
		w.Close()
		return nil, failure.New(w.remoteErr, "set --watched to the branch that the agent watches")
	}
	if w.remoteErr != nil {
		if w.remote != nil {
			_ = w.remote.Close()
			w.remote = nil
		}
		if o.Push || w.checkout == nil {
			return nil, failure.New(w.remoteErr, "fix the error; if Git is down, use --via-state to submit through "+
				"the state backend")
		}
		if err := w.readCheckout(&o); err != nil {
			return nil, err
		}
		if !o.Local && !(worktree.Tree{Dir: w.checkout.Dir}).IsLocal(ctx) {
			w.Unreached = w.remoteErr
			w.Warnings = append(w.Warnings, fmt.Sprintf("the Git server was not queried (%s); using %s, which may be out of date", w.remoteErr, w.ReadAt))
		}
	}
	w.newest, w.problems = w.load(o.Cluster)
	w.Fleet = w.newest
	if len(w.problems) > 0 {
		w.Warnings = append(w.Warnings, access.DescribeProblems(w.problems))
	}
	return w, nil
}

// load decodes only the files of a cluster, if one is given and they have no mistake to report.
func (w *Workspace) load(cluster string) (*schema.Fleet, []schema.Problem) {
	if cluster != "" {
		fleet, problems := schema.Load(w.revision.Tree, w.roots, schema.Mentioning(cluster))
		isOwn := func(p schema.Problem) bool { return p.Cluster == cluster }
		if fleet.Cluster(cluster) != nil && !fleet.Incomplete && !slices.ContainsFunc(problems, isOwn) {
			return fleet, nil
		}
	}
	return schema.Load(w.revision.Tree, w.roots)
}

// Close releases the connection to the server.
func (w *Workspace) Close() {
	if w.remote != nil {
		_ = w.remote.Close()
	}
}

// Dir returns the directory of the checkout, or "" if the workspace was opened by URL.
func (w *Workspace) Dir() string {
	if w.checkout == nil {
		return ""
	}
	return w.checkout.Dir
}

// Server returns the repository's URL for display, or "" if the server was not reached.
func (w *Workspace) Server() string {
	if w.remote == nil {
		return ""
	}
	return w.remote.Shown()
}

// BranchHas reports whether the tip of a branch on the server is known to have a file with this content.
func (w *Workspace) BranchHas(ctx context.Context, branch, file string, content []byte) bool {
	if w.remote == nil {
		return false
	}
	tip, err := w.remote.Tip(ctx, branch)
	if err != nil || tip == nil {
		return false
	}
	data, err := fs.ReadFile(tip.Tree, file)
	return err == nil && bytes.Equal(data, content)
}

func (w *Workspace) operationsDir() string { return path.Join(w.roots[0], "operations") }

// findRemote opens the checkout and its remote. Errors that allow a fallback go into remoteErr.
func (w *Workspace) findRemote(ctx context.Context, o *WorkspaceOptions) error {
	if strings.Contains(o.Repo, "://") || scpLike.MatchString(o.Repo) {
		if o.Offline {
			return failure.New(errors.New("--offline requires a checkout, but --repo is a URL"), "set --repo to a checkout")
		}
		o.Git.URL = o.Repo
		err := w.openURL(ctx, o)
		if err != nil {
			return failure.New(err, "")
		}
		return nil
	}
	checkout, err := gitsource.OpenCheckout(o.Repo)
	if errors.Is(err, gitsource.ErrNoCheckout) {
		return failure.New(err, "run this in a checkout of the fleet repository, or set --repo to a checkout or URL")
	}
	if err != nil {
		return failure.New(err, "")
	}
	w.checkout = checkout
	if o.Offline {
		w.remoteErr = errors.New("--offline")
		return nil
	}
	if !o.hasCredentials() {
		w.remote, w.remoteErr = checkout.Remote(ctx, gitsource.RemoteOptions{Name: o.Remote, Prompts: o.GitPrompts, ReadOnly: !o.Push})
		if !errors.Is(w.remoteErr, gitsource.ErrNoGit) {
			return nil
		}
	}
	url, err := checkout.RemoteURL(o.Remote)
	if err != nil {
		w.remoteErr = err
		return nil
	}
	o.Git.URL = url
	w.remoteErr = w.openURL(ctx, o)
	return nil
}

// openURL connects without the git program.
func (w *Workspace) openURL(ctx context.Context, o *WorkspaceOptions) (err error) {
	author := w.author(ctx, o.Author)
	if o.Push && (author.Name == "" || author.Email == "") {
		return gitsource.ErrNoAuthor
	}
	w.remote, err = gitsource.OpenRemote(o.Git, author, o.Clock)
	return err
}

// hasCredentials reports whether there are credentials that the git program would not use.
func (o *WorkspaceOptions) hasCredentials() bool {
	return slices.ContainsFunc([]string{o.Git.TokenFile, o.Git.Username, o.Git.PasswordFile, o.Git.CAFile, o.Git.SSHKeyFile, o.Git.SSHPassphraseFile, o.Git.KnownHostsFile},
		func(given string) bool { return given != "" })
}

func (w *Workspace) author(ctx context.Context, override gitsource.Author) gitsource.Author {
	author := gitsource.UserAuthor(ctx)
	if w.checkout != nil {
		author = w.checkout.Author(ctx)
	}
	author.Name, author.Email = cmp.Or(override.Name, author.Name), cmp.Or(override.Email, author.Email)
	return author
}

func (w *Workspace) readTip(ctx context.Context, o *WorkspaceOptions) (err error) {
	how := ""
	if w.Watched = o.Watched; w.Watched == "" {
		how = ", its default branch"
		if w.Watched, err = w.remote.DefaultBranch(ctx); err != nil {
			return err
		}
	}
	if w.revision, err = w.remote.Tip(ctx, w.Watched); err != nil {
		return err
	}
	if w.revision == nil {
		return fmt.Errorf("%w: %s of %s", errNoSuchBranch, w.Watched, w.remote.Shown())
	}
	w.ReadAt = fmt.Sprintf("%s of %s%s (commit %.12s)", w.Watched, w.remote.Shown(), how, w.revision.Commit)
	return nil
}

// readCheckout reads the remote-tracking branch, or failing that the local one.
func (w *Workspace) readCheckout(o *WorkspaceOptions) error {
	remote := cmp.Or(o.Remote, "origin")
	names := []string{remote + "/HEAD", "HEAD"}
	if o.Watched != "" {
		names = []string{remote + "/" + o.Watched, o.Watched, "HEAD"}
	}
	if o.Local && o.Watched == "" {
		names = []string{"HEAD"}
	} else if o.Local {
		names = names[1:]
	}
	var failed error
	for _, name := range names {
		revision, err := w.checkout.Revision(name)
		if err == nil {
			w.revision, w.ReadAt = revision, fmt.Sprintf("%s of the checkout %s (commit %.12s)", name, w.checkout.Dir, revision.Commit)
			return nil
		}
		failed = err
	}
	return failure.New(failed, "commit the fleet first")
}
