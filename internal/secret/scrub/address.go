package scrub

import (
	"net/netip"
	"strings"
	"unicode"
	"unicode/utf8"
)

const (
	digits    = "0123456789"
	ipv4Bytes = digits + "."
	ipv6Bytes = digits + "abcdefABCDEF:"
	// maxAddress is the length of the longest IP address. It bounds the work for each match.
	maxAddress = 45
)

// cutsAddress reports whether a match starts or ends inside a longer IP address, port or prefix
// length, as 192.0.2.1 does in 192.0.2.11. The text then has another value than the secret.
func cutsAddress(before, match, after string) bool {
	if leading(after, digits) != "" && endsWithNumber(match) {
		return true
	}
	return extendsAddress(trailing(before, digits), leading(match, ipv4Bytes), "") ||
		extendsAddress("", trailing(match, ipv4Bytes), leading(after, digits)) ||
		extendsAddress(groupsAtEnd(before), leading(match, ipv6Bytes), "") ||
		!startsWithPort(after) && extendsAddress("", trailing(match, ipv6Bytes), leading(after, ipv6Bytes))
}

// startsWithPort reports whether a text starts with a last group of decimal digits. Logs often omit
// the brackets of an address with a port, so such a group is one unless a bracket follows it.
func startsWithPort(text string) bool {
	groups := leading(text, ipv6Bytes)
	port, hasColon := strings.CutPrefix(strings.TrimSuffix(groups, ":"), ":")
	isDecimal := port != "" && strings.Trim(port, digits) == ""
	return hasColon && isDecimal && !strings.HasPrefix(text[len(groups):], "]")
}

// groupsAtEnd returns the end of a text that may start an IPv6 address. The last letters of a
// label, as in "node:", are no group.
func groupsAtEnd(text string) string {
	groups := trailing(text, ipv6Bytes)
	last, _ := utf8.DecodeLastRuneInString(strings.TrimSuffix(text, groups))
	if unicode.IsLetter(last) {
		_, groups, _ = strings.Cut(groups, ":")
	}
	return groups
}

// extendsAddress reports whether an address becomes another one with the text around it.
func extendsAddress(before, address, after string) bool {
	// A single colon at either end is punctuation.
	if !strings.HasPrefix(before, "::") {
		before = strings.TrimPrefix(before, ":")
	}
	if !strings.HasSuffix(after, "::") {
		after = strings.TrimSuffix(after, ":")
	}
	return before+after != "" && isAddress(address) && isAddress(before+address+after)
}

func isAddress(text string) bool {
	_, err := netip.ParseAddr(text)
	return err == nil
}

// endsWithNumber reports whether a text is an address with a port or a prefix length.
func endsWithNumber(text string) bool {
	_, notPort := netip.ParseAddrPort(text)
	_, notPrefix := netip.ParsePrefix(text)
	return notPort == nil || notPrefix == nil
}

// leading returns the start of a text that has only bytes of a set.
func leading(text, set string) string {
	text = text[:min(len(text), maxAddress+1)]
	return text[:len(text)-len(strings.TrimLeft(text, set))]
}

// trailing returns the end of a text that has only bytes of a set.
func trailing(text, set string) string {
	text = text[max(0, len(text)-maxAddress-1):]
	return text[len(strings.TrimRight(text, set)):]
}
