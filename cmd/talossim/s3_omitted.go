//go:build nos3

package main

import (
	"errors"

	"github.com/spf13/cobra"
)

// newS3 stands in for the S3 server, which takes over a minute to compile. The short demo does not need it.
func newS3() *cobra.Command {
	return &cobra.Command{
		Use:                "s3",
		Short:              "Not in this build",
		DisableFlagParsing: true,
		RunE: func(*cobra.Command, []string) error {
			return errors.New("this build has no S3 server; run 'make build', and use bin/talossim")
		},
	}
}
