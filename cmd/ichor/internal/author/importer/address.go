package importer

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/talos/render"
)

// talmNodes matches the first line of a file that talm has written.
var talmNodes = regexp.MustCompile(`\A# talm: nodes=(\[[^\]]*\])`)

// findAddresses returns the addresses of the machines that use a config. A config need not have
// one, so a guess is reported.
func (s *Source) findAddresses(c Config) ([]string, error) {
	flag := "--address " + filepath.Base(c.Path) + "=ADDRESS"
	if _, err := netip.ParseAddr(c.Name); err == nil {
		return []string{c.Name}, nil
	}
	if c.Private != "" {
		dir := filepath.Dir(c.Path)
		return nil, failure.New(fmt.Errorf("%s: %s, so its values count as secret, but a fleet stores addresses in plain text", c.Path, c.Private),
			"if only keys and credentials are secret, add --public "+dir+"; to encrypt all settings, give each machine's "+flag)
	}
	var listed []string
	if match := talmNodes.FindSubmatch(c.Text); match != nil && json.Unmarshal(match[1], &listed) == nil && len(listed) > 0 {
		return listed, nil
	}
	switch static, hostname := StaticAddresses(c.Provider), render.StaticHostname(c.Provider); {
	case len(static) > 1:
		s.Notes = append(s.Notes, fmt.Sprintf("%s: Ichor will connect to %s, the first of several addresses; choose another with %s", c.Path, static[0], flag))
		fallthrough
	case len(static) == 1:
		return static[:1], nil
	case hostname != "":
		s.Notes = append(s.Notes, fmt.Sprintf("%s: the config has no static address, so Ichor will look up %s in DNS; avoid that with %s", c.Path, hostname, flag))
		return []string{hostname}, nil
	}
	return nil, failure.New(fmt.Errorf("%s: the config has no static address or hostname", c.Path), "add "+flag+" for each machine that uses it")
}

// StaticAddresses returns the addresses that a config assigns, beginning with those of links that have a route.
func StaticAddresses(provider config.Provider) []string {
	found := map[bool][]string{}
	add := func(text string, routed bool) {
		if prefix, err := netip.ParsePrefix(text); err == nil {
			text = prefix.Addr().String()
		}
		if address, err := netip.ParseAddr(text); err == nil && address.IsGlobalUnicast() {
			found[routed] = append(found[routed], text)
		}
	}
	for _, link := range provider.NetworkCommonLinkConfigs() {
		for _, address := range link.Addresses() {
			add(address.Address().String(), len(link.Routes()) > 0)
		}
	}
	for _, device := range provider.Machine().Network().Devices() {
		for _, address := range device.Addresses() {
			add(address, len(device.Routes()) > 0)
		}
		for _, vlan := range device.Vlans() {
			for _, address := range vlan.Addresses() {
				add(address, len(vlan.Routes()) > 0)
			}
		}
	}
	return slices.Concat(found[true], found[false])
}
