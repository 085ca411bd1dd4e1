package userconfig

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/setting"
)

// AgentPrefix marks the keys that only the agent and its checks use. Other commands have flags of
// the same names with other meanings.
const AgentPrefix = "agent."

type kind struct {
	// path is set if the values name files, and list if there may be several.
	path, list bool
	// parse is nil for paths and free text.
	parse setting.Parser
}

// keys omits flags that select a target or skip a confirmation: those must be given each time.
var keys = map[string]kind{
	"age-identity":      {path: true, list: true},
	"allowed-signers":   {path: true},
	"revoked-signers":   {path: true},
	"key":               {path: true},
	"certificate":       {path: true},
	"checkout":          {path: true},
	"path":              {list: true, parse: setting.FleetPath},
	"node-proxy":        {list: true, parse: setting.NodeProxies},
	"backup-root":       {path: true},
	"watched":           {parse: setting.Branch},
	"via-state":         {parse: setting.Bool},
	"state":             {parse: setting.State},
	"state-endpoint":    {parse: setting.Endpoint},
	"state-region":      {},
	"state-addressing":  {parse: setting.Addressing},
	"state-credentials": {path: true},
	"state-ca":          {path: true},

	"agent.repo":                      {parse: setting.Repository},
	"agent.branch":                    {parse: setting.Branch},
	"agent.interval":                  {parse: setting.Duration},
	"agent.cache":                     {path: true},
	"agent.git-token-file":            {path: true},
	"agent.git-bearer":                {parse: setting.Bool},
	"agent.git-username":              {},
	"agent.git-password-file":         {path: true},
	"agent.git-ca":                    {path: true},
	"agent.ssh-key":                   {path: true},
	"agent.ssh-passphrase-file":       {path: true},
	"agent.known-hosts":               {path: true},
	"agent.verify-commits":            {parse: setting.Bool},
	"agent.git-keyring":               {path: true},
	"agent.trust-maintenance-network": {list: true, parse: setting.Network},
	"agent.backup-destination":        {list: true, parse: setting.Bucket},
	"agent.single-agent":              {parse: setting.Bool},
	"agent.forge":                     {parse: setting.Forge},
	"agent.forge-url":                 {parse: setting.ForgeURL},
	"agent.forge-repo":                {parse: setting.ForgeRepo},
	"agent.forge-token-file":          {path: true},
	"agent.notify-url-file":           {path: true},
	"agent.heartbeat-url-file":        {path: true},
	"agent.notify-problems-only":      {parse: setting.Bool},
	"agent.listen":                    {parse: setting.Listen},
	"agent.oidc-issuer":               {parse: setting.OIDCIssuer},
	"agent.oidc-client-id":            {},
	"agent.oidc-client-secret-file":   {path: true},
	"agent.oidc-redirect-url":         {parse: setting.OIDCRedirect},
	"agent.oidc-allow":                {list: true, parse: setting.OIDCRule},
	"agent.log-format":                {parse: setting.LogFormat},
	"agent.log-level":                 {parse: setting.LogLevel},
}

// Keys returns the valid keys in order.
func Keys() []string { return slices.Sorted(maps.Keys(keys)) }

// personalKeys mean nothing to an agent, or name a directory of this computer.
var personalKeys = []string{"agent.cache", "backup-root", "certificate", "checkout", "key", "via-state", "watched"}

// ServiceKeys returns the keys that an agent on another computer takes from its user, in order.
func ServiceKeys() []string {
	return slices.DeleteFunc(Keys(), func(key string) bool { return slices.Contains(personalKeys, key) })
}

// NamesFile reports whether the values of a key are paths.
func NamesFile(key string) bool { return keys[key].path }

// Flag returns the name of the flag that a key sets.
func Flag(key string) string { return strings.TrimPrefix(key, AgentPrefix) }

// Parse checks the values of a key, and returns their normal form. It returns those of an unknown key unchanged.
func Parse(key string, values []string) ([]string, error) {
	if parse := keys[key].parse; parse != nil {
		return parse(values)
	}
	return values, nil
}

func checkKey(key string, values int) error {
	kind, known := keys[key]
	switch {
	case !known:
		return fmt.Errorf("unknown key %q; 'ichor config --help' lists the keys", key)
	case values > 1 && !kind.list:
		return fmt.Errorf("%s takes one value", key)
	}
	return nil
}
