package scaffold

import (
	"errors"
	"regexp"
)

// Origin is where a CI workflow gets ichor. If it is empty, the workflow reads the CI variable
// ICHOR_CI_IMAGE or ICHOR_CI_SOURCE.
type Origin struct {
	// Image is NAME@sha256:DIGEST.
	Image string
	// Source is URL#COMMIT, a Git repository with Ichor's source code.
	Source string
}

// The patterns exclude characters that CI systems expand. The workflows apply them to variables.
const (
	pinnedImage  = `^[a-z0-9][A-Za-z0-9._:/-]*@sha256:[0-9a-f]{64}$`
	pinnedSource = `^[A-Za-z0-9][A-Za-z0-9._:/@~%+-]*#[0-9a-f]{40}$`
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
