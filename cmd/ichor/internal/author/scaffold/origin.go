package scaffold

import (
	"errors"
	"regexp"
)

// Origin is where a CI workflow gets ichor. Without an Image or a Source, the workflow reads the CI
// variable ICHOR_CI_IMAGE or ICHOR_CI_SOURCE, and downloads the Release if neither is set.
type Origin struct {
	// Image is NAME@sha256:DIGEST.
	Image string
	// Source is URL#COMMIT, a Git repository with Ichor's source code.
	Source string
	// Release is zero in a build that was not published.
	Release Release
}

// Release is a published version. Its archives and SHA256SUMS are in URL/Version.
type Release struct {
	URL     string
	Version string
}

// Validate requires values that a shell and CI systems take literally, and a URL without
// credentials. Errors omit the values.
func (r Release) Validate() error {
	if !regexp.MustCompile(releaseURL).MatchString(r.URL) {
		return errors.New("the release URL must use HTTPS, and have no credentials, query or shell characters")
	}
	if !regexp.MustCompile(releaseVersion).MatchString(r.Version) {
		return errors.New("the release version must consist of letters, digits, dots and dashes")
	}
	return nil
}

// The patterns exclude characters that CI systems expand. The workflows apply them to variables.
const (
	pinnedImage  = `^[a-z0-9][A-Za-z0-9._:/-]*@sha256:[0-9a-f]{64}$`
	pinnedSource = `^[A-Za-z0-9][A-Za-z0-9._:/@~%+-]*#[0-9a-f]{40}$`
	// The checksums come from the same place as the archive, so only loopback may do without TLS.
	releaseURL     = `^(https://[A-Za-z0-9.-]+|http://127\.0\.0\.1)(:[0-9]+)?(/[A-Za-z0-9._%+-]+)*$`
	releaseVersion = `^[0-9A-Za-z][0-9A-Za-z.-]*$`
)

// Validate requires an immutable reference. Errors omit the value, which may contain a token.
func (o Origin) Validate() error {
	switch {
	case o.Image != "" && o.Source != "":
		return errors.New("the CI workflow takes an image or a source, not both")
	case o.Image != "" && !regexp.MustCompile(pinnedImage).MatchString(o.Image):
		return errors.New("the CI image must be pinned by digest")
	case regexp.MustCompile(`(?i)^(https?://|\w+://[^/]*:)[^/]*@`).MatchString(o.Source):
		return errors.New("the CI source must not contain credentials, because the workflow is committed")
	case o.Source != "" && !regexp.MustCompile(pinnedSource).MatchString(o.Source):
		return errors.New("the CI source must be a Git URL pinned to a full commit hash")
	}
	return nil
}
