package userconfig

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// AgentPrefix marks the keys that only the agent and its checks use. Other commands have flags of
// the same names with other meanings.
const AgentPrefix = "agent."

type kind struct{ path, list bool }

// keys omits flags that select a target or skip a confirmation: those must be given each time.
var keys = map[string]kind{
	"age-identity":      {path: true, list: true},
	"allowed-signers":   {path: true},
	"revoked-signers":   {path: true},
	"key":               {path: true},
	"certificate":       {path: true},
	"checkout":          {path: true},
	"path":              {list: true},
	"node-proxy":        {list: true},
	"backup-root":       {path: true},
	"watched":           {},
	"via-state":         {},
	"state":             {},
	"state-endpoint":    {},
	"state-region":      {},
	"state-addressing":  {},
	"state-credentials": {path: true},
	"state-ca":          {path: true},

	"agent.repo":                      {},
	"agent.branch":                    {},
	"agent.interval":                  {},
	"agent.cache":                     {path: true},
	"agent.git-token-file":            {path: true},
	"agent.git-bearer":                {},
	"agent.git-username":              {},
	"agent.git-password-file":         {path: true},
	"agent.git-ca":                    {path: true},
	"agent.ssh-key":                   {path: true},
	"agent.ssh-passphrase-file":       {path: true},
	"agent.known-hosts":               {path: true},
	"agent.verify-commits":            {},
	"agent.git-keyring":               {path: true},
	"agent.trust-maintenance-network": {list: true},
	"agent.backup-destination":        {list: true},
	"agent.single-agent":              {},
	"agent.forge":                     {},
	"agent.forge-url":                 {},
	"agent.forge-repo":                {},
	"agent.forge-token-file":          {path: true},
	"agent.notify-url-file":           {path: true},
	"agent.heartbeat-url-file":        {path: true},
	"agent.notify-problems-only":      {},
	"agent.listen":                    {},
	"agent.oidc-issuer":               {},
	"agent.oidc-client-id":            {},
	"agent.oidc-client-secret-file":   {path: true},
	"agent.oidc-redirect-url":         {},
	"agent.oidc-allow":                {list: true},
	"agent.log-format":                {},
	"agent.log-level":                 {},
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
