package addressing

import (
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
)

// Flannel has the flags by which Flannel chooses a link. It sends from its address on that link.
type Flannel struct {
	// links are names or addresses, and patterns are regular expressions for either.
	links, patterns []string
	reaches         netip.Addr
}

// FlannelWith reads Flannel's extra arguments.
func FlannelWith(args []string) (f Flannel) {
	for n, arg := range args {
		name, value, joined := strings.Cut(strings.TrimLeft(arg, "-"), "=")
		if !joined && n+1 < len(args) {
			value = args[n+1]
		}
		switch name {
		case "iface":
			f.links = append(f.links, value)
		case "iface-regex":
			f.patterns = append(f.patterns, value)
		case "iface-can-reach":
			f.reaches, _ = netip.ParseAddr(value)
		}
	}
	return f
}

// Families returns an unknown address for each family of the pod networks. Flannel has a tunnel for each.
func (s Settings) Families() []Address {
	return xslices.Map(s.pods, unknownLike)
}

// Sources returns the addresses that Flannel may use on a machine, in the family of the given one.
func (f Flannel) Sources(addresses []Address, family Address) []Address {
	candidates := xslices.Filter(primary(addresses, family), func(a Address) bool { return !a.External })
	if chosen := f.chosen(addresses); len(chosen) > 0 {
		return prefer(candidates, func(a Address) bool {
			return slices.ContainsFunc(chosen, func(b Address) bool { return a == b || a.Link != "" && a.Link == b.Link })
		})
	}
	if len(f.links)+len(f.patterns) > 0 {
		return candidates // The config may know that link by another name.
	}
	return prefer(candidates, Address.mayHaveDefaultRoute)
}

// chosen returns the addresses that the first matching flag selects.
func (f Flannel) chosen(addresses []Address) []Address {
	for _, link := range f.links {
		if found := xslices.Filter(addresses, func(a Address) bool { return a.Link == link || a.IP().String() == link }); len(found) > 0 {
			return found
		}
	}
	for _, text := range f.patterns {
		pattern, err := regexp.Compile(text)
		if err != nil {
			continue
		}
		matches := func(a Address) bool { return pattern.MatchString(a.Link) || pattern.MatchString(a.IP().String()) }
		if found := xslices.Filter(addresses, matches); len(found) > 0 {
			return found
		}
	}
	if !f.reaches.IsValid() {
		return nil
	}
	var links []netip.Prefix
	for _, a := range addresses {
		links = append(links, a.Network, a.Within)
	}
	return Settings{}.Destination(At(f.reaches), links).Sources(addresses)
}

func (a Address) mayHaveDefaultRoute() bool {
	return a.reach == reachEverywhere || a.reach == reachUnknown && a.scope() != mesh
}
