package meaning

import (
	"maps"
	"net/url"
	"slices"
	"strings"
)

// ChangedRegistries returns the sorted hosts whose images are pulled differently in after. The
// credentials and TLS settings of a mirror also count for the hosts that it serves. A * stands for every host.
func (s Settings) ChangedRegistries(after Settings) []string {
	hosts := map[string]bool{}
	for _, change := range s.Changes(after) {
		kind, _, _ := strings.Cut(change.Setting, "/")
		switch kind {
		case "RegistryMirrorConfig":
			hosts[change.Keys[0]] = true
		case "RegistryAuthConfig", "RegistryTLSConfig":
			for _, host := range after.servedBy(change.Keys[0]) {
				hosts[host] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(hosts))
}

// servedBy returns the hosts in the names of the images that are pulled from a server.
func (s Settings) servedBy(server string) []string {
	hosts := []string{server}
	if server == "registry-1.docker.io" {
		hosts = append(hosts, "docker.io")
	}
	for name, v := range s {
		if !strings.HasPrefix(name, "RegistryMirrorConfig/") || !strings.HasSuffix(name, ".endpoint") {
			continue
		}
		if endpoint, err := url.Parse(v.text); err == nil && endpoint.Host == server {
			hosts = append(hosts, v.keys[0])
		}
	}
	return hosts
}
