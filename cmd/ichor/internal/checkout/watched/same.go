package watched

import (
	"cmp"
	"path"
	"strings"

	"github.com/go-git/go-git/v5/plumbing/transport"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/localpath"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/file/fileurl"
)

// IsCheckoutOf reports whether a repository URL names a checkout or its remote.
func IsCheckoutOf(checkout *gitsource.Checkout, url string) bool {
	if repositoryKey(url) == repositoryKey(checkout.Dir) {
		return true
	}
	remote, err := checkout.RemoteURL("")
	return err == nil && repositoryKey(url) == repositoryKey(remote)
}

// repositoryKey ignores the protocol, user and port, because an agent often uses others than its user.
func repositoryKey(url string) string {
	endpoint, err := transport.NewEndpoint(url)
	if err != nil || endpoint.Protocol == "file" {
		return localpath.Resolved(cmp.Or(fileurl.Native.Parse(url), url))
	}
	return strings.ToLower(endpoint.Host) + ":" + strings.TrimSuffix(path.Clean("/"+endpoint.Path), ".git")
}
