package main

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/userconfig"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/command/root"
)

// settingSamples has a valid value, its normal form if that differs, and an invalid value for every key with a form.
var settingSamples = map[string]struct{ valid, normal, invalid string }{
	"path":                            {"./talos/", "talos", "../other"},
	"node-proxy":                      {"socks5://127.0.0.1:1080", "", "127.0.0.1:1080"},
	"watched":                         {"main", "", "refs/heads/main"},
	"via-state":                       {"1", "true", "yes"},
	"state":                           {"s3://ichor/fleet/", "s3://ichor/fleet", "ichor/fleet"},
	"state-endpoint":                  {"http://127.0.0.1:9/", "http://127.0.0.1:9", "127.0.0.1:9"},
	"state-addressing":                {"path", "", "virtual"},
	"agent.repo":                      {"git@git.example.com:fleet.git", "", "git://git.example.com/fleet.git"},
	"agent.branch":                    {"release/1", "", "a b"},
	"agent.interval":                  {"1d", "24h0m0s", "60"},
	"agent.git-bearer":                {"T", "true", "on"},
	"agent.verify-commits":            {"T", "true", "on"},
	"agent.single-agent":              {"T", "true", "on"},
	"agent.notify-problems-only":      {"T", "true", "on"},
	"agent.trust-maintenance-network": {"10.0.0.0/24", "", "10.0.0.1"},
	"agent.backup-destination":        {"s3://backups/", "s3://backups", "file:///backups"},
	"agent.forge":                     {"forgejo", "", "bitbucket"},
	"agent.forge-url":                 {"https://git.example.com", "", "git.example.com"},
	"agent.forge-repo":                {"infra/fleet", "", "fleet"},
	"agent.listen":                    {":4246", "", "4246"},
	"agent.oidc-issuer":               {"https://id.example.com/", "", "http://id.example.com"},
	"agent.oidc-redirect-url":         {"https://ichor.example.com/auth/callback", "", "https://ichor.example.com"},
	"agent.oidc-allow":                {"group:platform", "", "platform"},
	"agent.log-format":                {"json", "", "yaml"},
	"agent.log-level":                 {"warn", "", "loud"},
}

// freeText lists the keys that accept any text. The checkout is a path without a flag.
var freeText = []string{"state-region", "agent.git-username", "agent.oidc-client-id", "checkout"}

// settingUser is a user with an empty config file.
type settingUser struct {
	*cli.App
	env    map[string]string
	output bytes.Buffer
}

func newSettingUser(t *testing.T, home string) *settingUser {
	u := &settingUser{env: map[string]string{"HOME": home, "USERPROFILE": home, "ICHOR_CONFIG": filepath.Join(t.TempDir(), "config.yaml")}}
	u.App = &cli.App{Terminal: &cli.Terminal{Out: &u.output, Err: &u.output}, Clock: clock.RealClock{}, Getenv: func(name string) string { return u.env[name] }}
	return u
}

// give passes a value to a command in one of the four ways, and returns what the key's flag then has.
func (u *settingUser) give(t *testing.T, source, key, value string) (string, error) {
	name := userconfig.Flag(key)
	var args []string
	switch source {
	case "flag":
		args = []string{"--" + name + "=" + value}
	case "variable":
		u.env[cli.EnvironmentName(name)] = value
	case "file":
		require.NoError(t, os.WriteFile(u.env["ICHOR_CONFIG"], fmt.Appendf(nil, "%s: %q\n", key, value), 0o600))
	case "config set":
		if err := root.SetConfig(u.App, map[string][]string{key: {value}}); err != nil {
			return "", err
		}
	}
	command := "ui"
	if strings.HasPrefix(key, userconfig.AgentPrefix) {
		command = "agent"
	}
	cmd, _, err := root.Command(u.App).Find([]string{command})
	require.NoError(t, err)
	if err := cmd.ParseFlags(args); err != nil {
		return "", err
	}
	err = u.FillFlags(cmd)
	return strings.Join(cli.FlagValues(cmd.Flags().Lookup(name)), ","), err
}

func TestSettings_EverySourceHasOneParser(t *testing.T) {
	home := t.TempDir()
	for _, key := range userconfig.Keys() {
		sample, hasForm := settingSamples[key]
		if slices.Contains(freeText, key) {
			continue
		}
		if !hasForm {
			require.True(t, userconfig.NamesFile(key), "give %s a parser and a sample", key)
			sample.valid, sample.normal = "~/file", filepath.Join(home, "file")
		}
		for _, source := range []string{"flag", "variable", "file", "config set"} {
			t.Run(key+"/"+source, func(t *testing.T) {
				u := newSettingUser(t, home)
				got, err := u.give(t, source, key, sample.valid)
				require.NoError(t, err)
				require.Equal(t, cmp.Or(sample.normal, sample.valid), got)
				require.Empty(t, u.output.String())
				if !hasForm {
					return
				}

				u = newSettingUser(t, home)
				got, err = u.give(t, source, key, sample.invalid)
				if source == "flag" || source == "config set" {
					require.Error(t, err)
					require.NoFileExists(t, u.env["ICHOR_CONFIG"])
				} else if err == nil {
					require.Contains(t, u.output.String(), "warning: ")
					require.Equal(t, sample.invalid, got, "without the value, the command would use another one")
				}
				require.NoError(t, root.SetConfig(u.App, map[string][]string{"state-region": {"north"}}))
				require.NoError(t, root.SetConfig(u.App, map[string][]string{key: nil}))
			})
		}
	}
}
