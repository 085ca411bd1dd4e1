// Package gitlocation parses the URL and branch of a Git repository.
package gitlocation

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/go-git/go-git/v5/plumbing/transport"

	"ichor.maesh.dev/internal/text/printable"
)

// The protocols that a location may have.
const (
	File  = "file"
	HTTP  = "http"
	HTTPS = "https"
	SSH   = "ssh"
)

// Location is a repository's URL, taken apart so that its userinfo can't be printed by accident.
type Location struct {
	Endpoint *transport.Endpoint
	// Username and Password are those of an HTTP URL.
	Username, Password string
	// Shown is the URL without userinfo, query and fragment.
	Shown string
}

// Parse parses a repository's URL. Its errors do not quote it.
func Parse(raw string) (Location, error) {
	if raw == "" {
		return Location{}, fmt.Errorf("no repository URL is set; use file:///path, https://host/path, " +
			"ssh://git@host/path or git@host:path")
	}
	endpoint, err := transport.NewEndpoint(raw)
	if err != nil {
		// The parser's own text repeats the URL, userinfo included.
		return Location{}, fmt.Errorf("invalid repository URL; use file:///path, https://host/path, " +
			"ssh://git@host/path or git@host:path")
	}
	endpoint.Protocol = strings.ToLower(endpoint.Protocol)
	l := Location{Endpoint: endpoint}
	switch endpoint.Protocol {
	case File:
		return parseFile(l)
	case HTTP, HTTPS:
		return parseHTTP(l)
	case SSH:
		return parseSSH(l)
	case "git":
		return l, fmt.Errorf("git:// is neither authenticated nor encrypted; use the repository's https:// or ssh:// URL")
	default:
		return l, fmt.Errorf("unsupported repository URL scheme; use file, http, https or ssh")
	}
}

func parseFile(l Location) (Location, error) {
	if l.Endpoint.Host != "" {
		return l, fmt.Errorf("a file URL needs three slashes before its path, such as file:///srv/fleet.git")
	}
	if !filepath.IsAbs(filepath.FromSlash(l.Endpoint.Path)) && !strings.HasPrefix(l.Endpoint.Path, "/") {
		return l, fmt.Errorf("the repository path must be absolute, such as file:///srv/fleet.git")
	}
	l.Shown = "file://" + l.Endpoint.Path
	return l, nil
}

func parseHTTP(l Location) (Location, error) {
	if l.Endpoint.Host == "" {
		return l, fmt.Errorf("the repository URL has no host")
	}
	// A query or fragment would be taken for a part of the path, and may hold a token.
	if strings.ContainsAny(l.Endpoint.Path, "?#") {
		return l, fmt.Errorf("the repository URL cannot have a query or fragment; pass a token with --git-token-file")
	}
	l.Username, l.Password = l.Endpoint.User, l.Endpoint.Password
	l.Endpoint.User, l.Endpoint.Password = "", ""
	shown := url.URL{Scheme: l.Endpoint.Protocol, Host: HostPort(l.Endpoint, 0), Path: l.Endpoint.Path}
	l.Shown = shown.String()
	return l, nil
}

func parseSSH(l Location) (Location, error) {
	if l.Endpoint.Host == "" {
		return l, fmt.Errorf("the repository URL has no host")
	}
	if l.Endpoint.Password != "" {
		return l, fmt.Errorf("an ssh URL cannot contain a password; pass a private key with --ssh-key")
	}
	l.Endpoint.User = cmp.Or(l.Endpoint.User, "git")
	if l.Endpoint.Port == 22 {
		l.Endpoint.Port = 0
	}
	path := l.Endpoint.Path
	if !strings.HasPrefix(path, "/") {
		path = "/" + path
	}
	l.Shown = (&url.URL{Scheme: SSH, Host: HostPort(l.Endpoint, 0), Path: path}).String()
	return l, nil
}

// HostPort gives host:port, with fallback where the URL names no port; a fallback of 0 leaves it away.
func HostPort(endpoint *transport.Endpoint, fallback int) string {
	port := endpoint.Port
	port = cmp.Or(port, fallback)
	if port == 0 {
		return endpoint.Host
	}
	return net.JoinHostPort(strings.Trim(endpoint.Host, "[]"), strconv.Itoa(port))
}

// CheckBranch rejects text that is not the name of a branch.
func CheckBranch(branch string) error {
	if strings.HasPrefix(branch, "refs/") || strings.ContainsAny(branch, " ~^:?*[\\") || strings.Contains(branch, "..") {
		return fmt.Errorf("%q is not a branch name, such as main or release/1.2", printable.Text(branch))
	}
	return nil
}
