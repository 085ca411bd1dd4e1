package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/pflag"

	"ichor.maesh.dev/cmd/ichor/internal/agent/forge"
	"ichor.maesh.dev/internal/file/userfile"
	"ichor.maesh.dev/internal/secret/scrub"
)

// ForgeFlags locate the repository on a forge.
type ForgeFlags struct {
	Config    forge.Config
	TokenFile string
}

func (f *ForgeFlags) Add(flags *pflag.FlagSet, purpose string) {
	flags.StringVar(&f.Config.Kind, "forge", "", purpose+": github, gitlab, gitea or forgejo")
	flags.StringVar(&f.Config.URL, "forge-url", "", "URL of the forge (default: from the repository's URL)")
	flags.StringVar(&f.Config.Repo, "forge-repo", "", "OWNER/NAME on the forge (default: from the repository's URL)")
	flags.StringVar(&f.TokenFile, "forge-token-file", "", "file with the token for the forge's API")
}

func (f *ForgeFlags) ReadToken(scrubber *scrub.Scrubber) (string, error) {
	text, err := ReadAtMost(f.TokenFile, MaxTokenFile)
	if err != nil {
		return "", fmt.Errorf("--forge-token-file: %w", err)
	}
	tokens, err := userfile.Tokens(text)
	if err != nil {
		return "", fmt.Errorf("--forge-token-file: %s: %w", f.TokenFile, err)
	}
	words := strings.Fields(strings.Join(tokens, " "))
	if scrubber.Add(words...); len(words) != 1 {
		return "", fmt.Errorf("--forge-token-file: %s must contain one token and nothing else", f.TokenFile)
	}
	return words[0], nil
}
