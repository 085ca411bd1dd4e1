package gitsource

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/format/pktline"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp"
	"github.com/go-git/go-git/v5/plumbing/transport"
	githttp "github.com/go-git/go-git/v5/plumbing/transport/http"
	"github.com/skeema/knownhosts"
	"golang.org/x/crypto/ssh"
	sshknownhosts "golang.org/x/crypto/ssh/knownhosts"

	"ichor.maesh.dev/internal/git/gitlocation"
	"ichor.maesh.dev/internal/text/printable"
)

var (
	errShallow = errors.New("shallow")
	errMoved   = errors.New("moved")
)

// credentialError is a file of credentials that can't be used; its text is a whole sentence.
type credentialError struct{ cause error }

func (e *credentialError) Error() string { return e.cause.Error() }
func (e *credentialError) Unwrap() error { return e.cause }

// branchError says that a branch isn't among those that the server has.
type branchError struct {
	branch   string // empty: the server names no default branch
	branches []string
}

func (e *branchError) Error() string { return "no branch " + e.branch }

// pathError says that a folder isn't in a revision.
type pathError struct {
	commit string
	cause  error
}

func (e *pathError) Error() string { return e.cause.Error() }
func (e *pathError) Unwrap() error { return e.cause }

// fetchTimeoutError says that a fetch or clone took too long.
type fetchTimeoutError struct {
	limit time.Duration
	cause error
}

func (e *fetchTimeoutError) Error() string { return "took longer than " + e.limit.String() }
func (e *fetchTimeoutError) Unwrap() error { return e.cause }

// explain makes one sentence with the way out of whatever failed. Only text that went through scrub gets into it.
func (p *poll) explain(ctx context.Context, err error) error {
	if ctx.Err() != nil { // the caller's own doing
		return fmt.Errorf("polling %s was interrupted: %w", p.source.location.Shown, ctx.Err())
	}
	if rewound, ok := errors.AsType[*RewoundError](err); ok {
		rewound.Branch = p.creds.scrub(rewound.Branch)
		return rewound
	}
	if explained, ok := errors.AsType[*Error](err); ok {
		return explained
	}
	for _, explain := range []func(error) (Reason, string){
		p.explainOwn, p.explainDisk, p.explainRefused, p.explainTrust, p.explainNetwork, p.explainAnswer,
	} {
		if reason, message := explain(err); reason != "" {
			return &Error{Reason: reason, Message: message, cause: err}
		}
	}
	message := fmt.Sprintf("cannot read %s: %s", p.source.location.Shown, p.creds.scrub(err.Error()))
	return &Error{Reason: ReasonServer, Message: message, cause: err}
}

// explainOwn is about what this package itself found.
func (p *poll) explainOwn(err error) (Reason, string) {
	shown := p.source.location.Shown
	var (
		credential *credentialError
		branch     *branchError
		path       *pathError
		tree       *refusedTreeError
		tooBig     *tooBigError
		broken     *brokenPackError
		cache      *brokenCacheError
		timeout    *fetchTimeoutError
	)
	switch {
	case errors.As(err, &credential):
		return ReasonCredentials, p.creds.scrub(credential.Error())
	case errors.As(err, &branch):
		return ReasonBranch, p.noBranch(branch)
	case errors.As(err, &path):
		return ReasonPath, fmt.Sprintf("the directory %s (branch %s of %s, commit %.12s)", p.creds.scrub(path.Error()), p.branch, shown, path.commit)
	case errors.As(err, &tree):
		return ReasonTree, fmt.Sprintf("the latest commit on branch %s of %s is rejected: %s; push a commit that fixes this", p.branch, shown, p.creds.scrub(tree.Error()))
	case errors.As(err, &tooBig):
		return ReasonTooBig, fmt.Sprintf("%s is too big: %s; remove the files that are not fleet configuration, or "+
			"use another repository",
			shown, tooBig.Error())
	case errors.As(err, &timeout):
		return ReasonUnreachable, fmt.Sprintf("fetching from %s timed out after %s; retrying at the next poll", shown, timeout.limit)
	case errors.As(err, &broken):
		return ReasonServer, fmt.Sprintf("%s sent an incomplete or corrupt pack (%s); retrying at the next poll; if "+
			"this persists, run \"git fsck\" on the server",
			shown, p.creds.scrub(broken.cause.Error()))
	case errors.As(err, &cache) && p.cloned:
		return ReasonServer, fmt.Sprintf("%s sent an incomplete history (object %.12s is missing); run \"git fsck\" "+
			"on the server", shown, cache.hash)
	case errors.As(err, &cache):
		return ReasonCache, cache.Error()
	case errors.Is(err, errShallow):
		return ReasonServer, fmt.Sprintf("%s is a shallow clone; run \"git fetch --unshallow\" there", shown)
	case errors.Is(err, errMoved):
		return ReasonServer, fmt.Sprintf("branch %s of %s moved during the fetch; retrying at the next poll", p.branch, shown)
	case errors.Is(err, errNoGit):
		return ReasonCache, fmt.Sprintf("reading %s needs git, which is not installed; install git, or serve the "+
			"repository over https or ssh", shown)
	}
	return "", ""
}

func (p *poll) noBranch(e *branchError) string {
	shown := p.source.location.Shown
	names := e.branches
	more := ""
	if len(names) > 5 {
		names, more = names[:5], fmt.Sprintf(" and %d more", len(e.branches)-5)
	}
	has := p.creds.scrub(strings.Join(names, ", ")) + more
	has = cmp.Or(has, "no branches")
	if e.branch == "" {
		return fmt.Sprintf("%s has no default branch (it has %s); set --branch", shown, has)
	}
	return fmt.Sprintf("%s has no branch %s (it has %s); push it, or set --branch", shown, p.creds.scrub(e.branch), has)
}

// explainDisk is about the cache folder.
func (p *poll) explainDisk(err error) (Reason, string) {
	var onDisk *fs.PathError
	var renamed *os.LinkError
	cache := p.source.config.Cache
	inCache := errors.As(err, &onDisk) && strings.HasPrefix(onDisk.Path, cache) || errors.As(err, &renamed) && strings.HasPrefix(renamed.New, cache)
	if inCache || isFull(err) {
		return ReasonCache, explainCache(cache, err).Error()
	}
	if errors.Is(err, fs.ErrNotExist) && p.source.location.Endpoint.Protocol == gitlocation.File {
		return ReasonNotFound, fmt.Sprintf("%s does not exist; create the repository, or fix the URL", p.source.location.Shown)
	}
	if errors.Is(err, fs.ErrPermission) && p.source.location.Endpoint.Protocol == gitlocation.File {
		return ReasonUnauthorized, fmt.Sprintf("permission denied for %s; grant this user read access", p.source.location.Shown)
	}
	return "", ""
}

func isFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// explainCache says what is wrong with the cache folder.
func explainCache(cache string, err error) error {
	if explained, ok := errors.AsType[*Error](err); ok {
		return explained
	}
	message := fmt.Sprintf("cannot use the cache directory %s: %s; set --cache to a writable directory", cache, plainCause(err))
	switch {
	case isFull(err):
		message = fmt.Sprintf("the disk of the cache directory %s is full; free some space, and polling resumes automatically", cache)
	case errors.Is(err, syscall.EROFS):
		message = fmt.Sprintf("the cache directory %s is on a read-only file system; set --cache to a writable directory", cache)
	}
	return &Error{Reason: ReasonCache, Message: message, cause: err}
}

// plainCause gives the innermost text, without the paths around it.
func plainCause(err error) string {
	var errno syscall.Errno
	if errors.As(err, &errno) {
		return errno.Error()
	}
	return printable.Text(err.Error())
}

// explainRefused is about credentials and repositories that the server doesn't accept.
func (p *poll) explainRefused(err error) (Reason, string) {
	shown, text := p.source.location.Shown, err.Error()
	switch {
	case errors.Is(err, transport.ErrAuthenticationRequired) && p.creds.http == nil:
		return ReasonUnauthorized, fmt.Sprintf("%s requires credentials (401); set --git-token-file", shown)
	case errors.Is(err, transport.ErrAuthenticationRequired):
		return ReasonUnauthorized, fmt.Sprintf("%s rejected the token or password (401): it is wrong, expired or "+
			"revoked, so replace it; it is reloaded at the next poll", shown)
	case errors.Is(err, transport.ErrAuthorizationFailed):
		return ReasonUnauthorized, fmt.Sprintf("%s denied access (403); grant these credentials read access to the repository", shown)
	case errors.Is(err, transport.ErrEmptyRemoteRepository):
		return ReasonEmpty, fmt.Sprintf("%s is empty; push a first commit, such as the files from \"ichor init\"", shown)
	case strings.Contains(text, "dubious ownership"):
		return ReasonUnauthorized, fmt.Sprintf("git refuses to read %s, because it belongs to another user; run \"git config --system --add safe.directory %s\"",
			shown, p.source.location.Endpoint.Path)
	case strings.Contains(text, "unable to authenticate"):
		return ReasonUnauthorized, fmt.Sprintf("%s rejected the private key %s (%s) for the user %s; add its public "+
			"key to the repository's deploy keys",
			shown, p.source.config.SSHKeyFile, ssh.FingerprintSHA256(p.creds.signer.PublicKey()), p.source.location.Endpoint.User)
	}
	var remote *remoteError
	if errors.Is(err, transport.ErrRepositoryNotFound) || errors.As(err, &remote) && isNotFound(remote.text) {
		message := fmt.Sprintf("there is no repository at %s, or these credentials cannot access it; fix the URL, or "+
			"grant read access", shown)
		if p.source.location.Endpoint.Protocol == gitlocation.File {
			message = fmt.Sprintf("%s is not a Git repository; initialize it, or fix the URL", shown)
		}
		return ReasonNotFound, message
	}
	if remote != nil {
		return ReasonServer, fmt.Sprintf("git-upload-pack failed for %s: %s", shown, p.creds.scrub(remote.text))
	}
	return "", ""
}

// isNotFound knows how servers say over ssh, and git on this machine, that a repository isn't there.
func isNotFound(text string) bool {
	text = strings.ToLower(text)
	parts := []string{"not appear to be a git repository", "not found", "does not exist", "no such repository", "could not be found", "access denied"}
	return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(text, part) })
}

// explainTrust is about certificates and host keys.
func (p *poll) explainTrust(err error) (Reason, string) {
	shown := p.source.location.Shown
	host := strings.Trim(p.source.location.Endpoint.Host, "[]")
	var (
		keyError  *sshknownhosts.KeyError
		revoked   *sshknownhosts.RevokedError
		mismatch  *ssh.AlgorithmNegotiationError
		authority x509.UnknownAuthorityError
		hostname  x509.HostnameError
		invalid   x509.CertificateInvalidError
		record    tls.RecordHeaderError
	)
	switch {
	case errors.As(err, &revoked):
		return ReasonUntrusted, fmt.Sprintf("the host key of %s is marked as revoked in %s; get its new key from the server's operator", shown, p.source.config.KnownHostsFile)
	case knownhosts.IsHostKeyChanged(err) && errors.As(err, &keyError):
		return ReasonUntrusted, fmt.Sprintf("the host key of %s does not match %s: the connection may be "+
			"intercepted; confirm the key with the server's operator before you update the file", shown, p.source.config.KnownHostsFile)
	case errors.As(err, &mismatch) && mismatch.What == "host key":
		return ReasonUntrusted, fmt.Sprintf("%s offers no host key of a type that %s has for it; get its keys with \"ssh-keyscan %s\", "+
			"compare them with those that the server's operator publishes, and add one to the file",
			shown, p.source.config.KnownHostsFile, sshKeyscan(host, p.source.location.Endpoint.Port))
	case knownhosts.IsHostUnknown(err):
		return ReasonUntrusted, fmt.Sprintf("%s is not in %s, and unknown hosts are never trusted; get the host key "+
			"with \"ssh-keyscan %s\", compare it with the one that the server's operator publishes, and add it "+
			"to the file", shown, p.source.config.KnownHostsFile, sshKeyscan(host, p.source.location.Endpoint.Port))
	case errors.As(err, &authority):
		return ReasonUntrusted, fmt.Sprintf("the certificate of %s is signed by an unknown CA; set --git-ca to the "+
			"CA's certificate", shown)
	case errors.As(err, &hostname):
		return ReasonUntrusted, fmt.Sprintf("the certificate of %s is not valid for %s; use the name in the certificate", shown, host)
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return ReasonUntrusted, fmt.Sprintf("the certificate of %s has expired or is not yet valid; renew it on the "+
			"server, or correct this machine's clock", shown)
	case errors.As(err, &invalid):
		return ReasonUntrusted, fmt.Sprintf("the certificate of %s is invalid: %s", shown, p.creds.scrub(invalid.Error()))
	case errors.As(err, &record) || strings.Contains(err.Error(), "server gave HTTP response to HTTPS client"):
		return ReasonUntrusted, fmt.Sprintf("the server at %s does not use TLS; fix the URL's scheme or port", shown)
	}
	return "", ""
}

func sshKeyscan(host string, port int) string {
	if port == 0 {
		return host
	}
	return fmt.Sprintf("-p %d %s", port, host)
}

// explainNetwork is about servers that don't answer.
func (p *poll) explainNetwork(err error) (Reason, string) {
	shown := p.source.location.Shown
	host := strings.Trim(p.source.location.Endpoint.Host, "[]")
	var (
		dns     *net.DNSError
		timeout net.Error
		network *net.OpError
	)
	const wait = "retrying at the next poll"
	switch {
	case errors.As(err, &dns):
		why := "unknown host"
		if dns.IsTimeout || dns.IsTemporary {
			why = "the DNS server did not respond"
		}
		return ReasonUnreachable, fmt.Sprintf("%s is unreachable: %s (%s); check the URL and this machine's DNS settings; %s", shown, why, p.creds.scrub(host), wait)
	case errors.Is(err, syscall.ECONNREFUSED):
		return ReasonUnreachable, fmt.Sprintf("%s is unreachable: connection refused; check that the server is running; %s", shown, wait)
	case errors.Is(err, context.DeadlineExceeded) || errors.As(err, &timeout) && timeout.Timeout():
		return ReasonUnreachable, fmt.Sprintf("%s timed out; check that the server is running and that no firewall "+
			"blocks this machine; %s", shown, wait)
	case errors.As(err, &network):
		return ReasonUnreachable, fmt.Sprintf("%s is unreachable: %s; %s", shown, p.creds.scrub(plainCause(network.Err)), wait)
	case errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF) || errors.Is(err, packp.ErrEmptyInput) || errors.Is(err, net.ErrClosed),
		errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNRESET):
		return ReasonUnreachable, fmt.Sprintf("the connection to %s closed unexpectedly; %s", shown, wait)
	}
	return "", ""
}

// explainAnswer is about servers that answer with something else than Git's protocol.
func (p *poll) explainAnswer(err error) (Reason, string) {
	shown := p.source.location.Shown
	var (
		unexpected *packp.ErrUnexpectedData
		line       *pktline.ErrorLine
		status     *githttp.Err
		general    *plumbing.UnexpectedError
	)
	// What the server says in the middle of a pack, go-git gives as a text with this beginning.
	said, isSaid := strings.CutPrefix(err.Error(), "unexpected error: ")
	switch {
	case isSaid && general == nil && !errors.As(err, &general):
		return ReasonServer, fmt.Sprintf("%s returned an error: %s", shown, p.creds.scrub(said))
	case errors.As(err, &line):
		return ReasonServer, fmt.Sprintf("%s returned an error: %s", shown, p.creds.scrub(line.Text))
	case errors.As(err, &status) || errors.As(err, &general) && errors.As(general.Err, &status):
		code := status.StatusCode()
		if code == 429 {
			return ReasonServer, fmt.Sprintf("%s is rate limiting requests (429); increase --interval", shown)
		}
		if reason := p.creds.scrub(status.Reason); code < 500 && reason != "" {
			return ReasonServer, fmt.Sprintf("%s rejected the request (HTTP %d): %s", shown, code, reason)
		}
		return ReasonServer, fmt.Sprintf("%s returned an error (HTTP %d); check the server's log; retrying at the next poll", shown, code)
	case errors.As(err, &unexpected) || errors.Is(err, pktline.ErrInvalidPktLen):
		return ReasonNotFound, fmt.Sprintf("the server at %s does not serve a SHA-1 Git repository; fix the URL "+
			"(SHA-256 repositories are not supported)", shown)
	case strings.Contains(err.Error(), "http redirect"):
		return ReasonServer, fmt.Sprintf("%s returned a redirect that cannot be followed; use the repository's direct URL", shown)
	}
	return "", ""
}
