package cli

import (
	"github.com/spf13/pflag"

	"ichor.maesh.dev/gitsource"
)

// AddGitCredentials adds the flags that say how to get into a Git repository.
func AddGitCredentials(flags *pflag.FlagSet, git *gitsource.Config) {
	flags.StringVar(&git.TokenFile, "git-token-file", "", "file with an HTTP access token")
	flags.BoolVar(&git.Bearer, "git-bearer", false, "send the token as a bearer token")
	flags.StringVar(&git.Username, "git-username", "", "HTTP user name")
	flags.StringVar(&git.PasswordFile, "git-password-file", "", "file with the HTTP password")
	flags.StringVar(&git.CAFile, "git-ca", "", "CA certificate file for the Git server")
	flags.StringVar(&git.SSHKeyFile, "ssh-key", "", "SSH private key for the Git server")
	flags.StringVar(&git.SSHPassphraseFile, "ssh-passphrase-file", "", "file with the passphrase for --ssh-key")
	flags.StringVar(&git.KnownHostsFile, "known-hosts", "", "known_hosts file; required with --ssh-key")
}
