package gitsource

import (
	"errors"
	"fmt"
	"time"

	"ichor.maesh.dev/internal/git/gitlocation"
)

// Config specifies the fleet repository and how to access it. The files that it names are read on
// every poll, so rotated credentials take effect without a restart.
type Config struct {
	// URL is file:///path or a path, https://, http://, ssh://user@host/path or user@host:path.
	// User and password in an http URL serve as Username and Password; they are never printed.
	URL string
	// Branch is the branch that is watched. Empty is the server's default branch.
	Branch string
	// Paths are directories that must exist, slash-separated and relative to the repository root.
	// They do not restrict Revision.Tree, because references may point outside them.
	Paths []string
	// Cache is the directory for the clone and the revision record. It is created with mode 0700 if
	// needed.
	Cache string

	// Token, or the content of TokenFile, is sent over HTTP(S) as the password for Username
	// (default: the one that the host expects), or as a bearer token if Bearer is set.
	Token     string
	TokenFile string
	Bearer    bool
	// Username and Password, or the content of PasswordFile, are used for HTTP basic
	// authentication.
	Username     string
	Password     string
	PasswordFile string
	// CAFile holds PEM certificates to trust for HTTPS in addition to the system roots.
	CAFile string

	// SSHKeyFile is the SSH private key, decrypted with SSHPassphrase or the content of
	// SSHPassphraseFile. The SSH agent is not used.
	SSHKeyFile        string
	SSHPassphrase     string
	SSHPassphraseFile string
	// KnownHostsFile is required for SSH. Unknown hosts are rejected and never added.
	KnownHostsFile string

	// AllowRewind accepts one non-fast-forward update during the lifetime of the Source.
	AllowRewind bool

	// ListTimeout limits looking up the branch tip (default 30 seconds). FetchTimeout limits a
	// fetch or clone (default 10 minutes).
	ListTimeout  time.Duration
	FetchTimeout time.Duration
	// MaxPack limits the bytes per fetch (default 1 GiB), MaxBlob the size of a file that is read
	// (default 8 MiB), and MaxFiles the files per revision (default 100,000).
	MaxPack  int64
	MaxBlob  int64
	MaxFiles int
}

func (c Config) withDefaults() Config {
	if c.ListTimeout <= 0 {
		c.ListTimeout = 30 * time.Second
	}
	if c.FetchTimeout <= 0 {
		c.FetchTimeout = 10 * time.Minute
	}
	if c.MaxPack <= 0 {
		c.MaxPack = 1 << 30
	}
	if c.MaxBlob <= 0 {
		c.MaxBlob = 8 << 20
	}
	if c.MaxFiles <= 0 {
		c.MaxFiles = 100_000
	}
	return c
}

// check refuses what can't be meant, so that it is said at the start and not at some poll.
func (c Config) check(l gitlocation.Location) error {
	if c.Cache == "" {
		return errors.New("no cache directory is set; set --cache")
	}
	basic := c.Username != "" || c.Password != "" || c.PasswordFile != ""
	token := c.Token != "" || c.TokenFile != ""
	switch {
	case c.Token != "" && c.TokenFile != "":
		return errors.New("the Git token is set both directly and as a file; set only one")
	case c.Password != "" && c.PasswordFile != "":
		return errors.New("the Git password is set both directly and as a file; set only one")
	case c.SSHPassphrase != "" && c.SSHPassphraseFile != "":
		return errors.New("the passphrase is set both directly and as a file; set only one")
	case token && (c.Password != "" || c.PasswordFile != ""):
		return errors.New("both a Git token and a Git password are set; set only one")
	case c.Bearer && !token:
		return errors.New("bearer authentication needs a Git token; set --git-token-file")
	}
	web := l.Endpoint.Protocol == gitlocation.HTTP || l.Endpoint.Protocol == gitlocation.HTTPS
	if (l.Username != "" || l.Password != "") && (basic || token) {
		return errors.New("credentials are set both in the repository URL and separately; remove them from the URL")
	}
	if (basic || token) && !web {
		return fmt.Errorf("a Git token, user or password works only with http and https, but the repository is %s", l.Shown)
	}
	if !web && c.CAFile != "" {
		return fmt.Errorf("a CA file works only with https, but the repository is %s", l.Shown)
	}
	if l.Endpoint.Protocol == gitlocation.HTTP && c.CAFile != "" {
		return fmt.Errorf("a CA file works only with https, but the repository is %s; use an https URL", l.Shown)
	}
	if l.Endpoint.Protocol != gitlocation.SSH && (c.SSHKeyFile != "" || c.KnownHostsFile != "" || c.SSHPassphrase != "" || c.SSHPassphraseFile != "") {
		return fmt.Errorf("an SSH key or known_hosts file works only with ssh, but the repository is %s", l.Shown)
	}
	return gitlocation.CheckBranch(c.Branch)
}
