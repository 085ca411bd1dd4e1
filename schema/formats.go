package schema

import (
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"net/url"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"ichor.maesh.dev/internal/text/plural"
)

// format is what a scalar field must look like. The field's "is" tag names it; decoding and the JSON Schema both read
// it, so that they can't differ.
type format struct {
	// want completes "it must be ...".
	want string
	// enum lists all values, if there are few.
	enum []string
	// ints lists all values of a number, if there are few; else least is the smallest.
	ints  []int
	least int
	// pattern is a regular expression in the subset that Go and ECMAScript share, anchored.
	pattern string
	regexp  *regexp.Regexp
	// longest is the greatest number of bytes, if it is bounded.
	longest int
	// check looks at what a pattern can't say. It gives a sentence's end: "it ...".
	check func(string) error
	// mistakes maps a part of a value that does not match to the real cause.
	mistakes map[string]string
	// normal gives the one spelling that is kept.
	normal func(string) string
}

// test gives an error that completes "<field> is <value>; ".
func (f *format) test(value string) error {
	if f.enum != nil && !slices.Contains(f.enum, value) {
		return fmt.Errorf("it must be %s%s", f.want, DidYouMean(value, f.enum))
	}
	if f.longest > 0 && len(value) > f.longest {
		return fmt.Errorf("it is %d bytes long, and the limit is %d", len(value), f.longest)
	}
	if f.regexp != nil && !f.regexp.MatchString(value) {
		for part, cause := range f.mistakes {
			if strings.Contains(value, part) {
				return errors.New(cause)
			}
		}
		return fmt.Errorf("it must be %s", f.want)
	}
	if f.check != nil {
		return f.check(value)
	}
	return nil
}

func (f *format) testNumber(value int) error {
	if f.ints != nil && !slices.Contains(f.ints, value) || f.ints == nil && value < f.least {
		return fmt.Errorf("it must be %s", f.want)
	}
	return nil
}

// The building blocks of the patterns.
const (
	labelPattern   = `[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?`
	dnsPattern     = labelPattern + `(\.` + labelPattern + `)*`
	uuidPattern    = `[0-9A-Fa-f]{8}-[0-9A-Fa-f]{4}-[0-9A-Fa-f]{4}-[0-9A-Fa-f]{4}-[0-9A-Fa-f]{12}`
	versionPattern = `(0|[1-9][0-9]{0,5})\.(0|[1-9][0-9]{0,5})\.(0|[1-9][0-9]{0,5})(-(alpha|beta|rc)\.[0-9]{1,4})?`
	imagePattern   = `[a-z0-9]([-a-z0-9.]*[a-z0-9])?(:[0-9]{1,5})?(/[a-z0-9]+([._-]+[a-z0-9]+)*)+`
	// labelValue is the part of a Kubernetes label or qualified name after the slash.
	labelValuePattern = `[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?`
	labelKeyPattern   = `(` + dnsPattern + `/)?` + labelValuePattern
)

// allFormats gives the formats by name. They are made once, since to compile their patterns takes longer than to read a document; nobody
// changes them afterwards.
var allFormats = sync.OnceValue(newFormats)

func newFormats() map[string]*format {
	formats := nameFormats()
	maps.Copy(formats, placeFormats())
	maps.Copy(formats, choiceFormats())
	for _, f := range formats {
		if f.pattern != "" {
			f.regexp = regexp.MustCompile(f.pattern)
		}
	}
	return formats
}

func nameFormats() map[string]*format {
	return map[string]*format{
		"label": {want: `at most 63 lower-case letters, digits and "-", starting and ending with a letter or digit`,
			pattern: `^` + labelPattern + `$`},
		"labelKey": {want: `a Kubernetes label key, such as "example.com/rack"`, pattern: `^` + labelKeyPattern + `$`, longest: 317},
		"labelValue": {want: `empty, or at most 63 letters, digits, "-", "_" and ".", starting and ending with a letter or digit`,
			pattern: `^(` + labelValuePattern + `)?$`},
		"taint": {want: "key=value:Effect with NoSchedule, PreferNoSchedule or NoExecute, such as " +
			"\"dedicated=gpu:NoSchedule\"",
			pattern: `^` + labelKeyPattern + `(=(` + labelValuePattern + `)?)?:(NoSchedule|PreferNoSchedule|NoExecute)$`, longest: 400},
		"dnsName": {want: "a lower-case DNS name, such as \"cp-1\" or \"cp-1.example.com\"", pattern: `^` + dnsPattern + `\.?$`, longest: 253,
			normal: withoutRootDot},
		"clusterID": {want: "the 16 lower-case hex digits that \"ichor secrets generate\" derives from the secrets bundle",
			pattern: `^[0-9a-f]{16}$`},
		"stateID": {want: `the 16 lower-case hex digits that "ichor status" prints as a state ID`, pattern: `^[0-9a-f]{16}$`},
		"uuid": {want: "a UUID, such as 4c4c4544-0039-3510-8052-b4c04f4e3732", pattern: `^` + uuidPattern + `$`,
			check: ownUUID, normal: strings.ToLower},
		"commit": {want: `the hash that "ichor status" prints: 12 to 64 lower-case hex digits`, pattern: `^[0-9a-f]{12,64}$`},
		"sha256": {want: "a SHA-256 as 64 lower-case hex digits", pattern: `^[0-9a-f]{64}$`},
		"fingerprint": {want: "a base64 SHA-256 (44 characters), as shown on the machine's console",
			pattern: `^[A-Za-z0-9+/]{43}=$`, check: digestBase64},
		"version":  {want: "a full version: vMAJOR.MINOR.PATCH", pattern: `^v?` + versionPattern + `$`, normal: withV},
		"contract": {want: "a Talos major and minor version, such as v1.13", pattern: `^v?1\.[1-9][0-9]{0,2}$`, normal: withV},
		"line":     {want: "one line of at most 1024 characters", pattern: `^[^\x00-\x1f\x7f]*$`, longest: 1024},
		"snapshot": {want: "a snapshot name, such as etcd-20261129T100000Z.snapshot.age",
			pattern: `^etcd-[0-9]{8}T[0-9]{6}Z\.snapshot\.age$`, check: snapshotTime},
		"apiVersion": {want: "a Kubernetes API version, such as v1 or apps/v1", pattern: `^(` + dnsPattern + `/)?v[0-9][a-z0-9]*$`, longest: 317},
		"objectKind": {want: "a Kubernetes kind, such as StatefulSet", pattern: `^[A-Z][A-Za-z0-9]{0,62}$`},
		"objectName": {want: "the name of a Kubernetes object", pattern: `^[A-Za-z0-9][-A-Za-z0-9_.:]*$`, longest: 253},
		"cephCheck":  {want: "a Ceph health check code, such as RECENT_CRASH", pattern: `^[A-Z][A-Z0-9_]{0,127}$`},
		"expression": {want: "a CEL expression", pattern: `\S`, longest: 16384},
		"size":       {want: `a size in KiB, MiB or GiB, such as "100MiB"`, pattern: `^(0|[1-9][0-9]{0,8})[KMG]iB$`},
		// The pattern excludes files that only some hosts have, such as localtime and posix/CET.
		"timezone": {want: "an IANA time zone, such as Europe/Berlin", pattern: `^[A-Z][-+\w]*(/[A-Z][-+\w]*){0,2}$`, longest: 64,
			check: func(s string) error { _, err := loadZone(s); return err }},
		"cron": {want: `five cron fields in UTC, such as "0 2 * * SAT", or a macro such as "@daily"`, longest: 256,
			pattern: `^([^\s@=]+( +[^\s=]+){4}|@(hourly|daily|midnight|weekly|monthly|yearly|annually))$`, check: cronFires, normal: expandMacro,
			mistakes: map[string]string{"TZ=": "it must not name a time zone; a window has the field timezone for that, and other schedules are in UTC"}},
	}
}

func placeFormats() map[string]*format {
	return map[string]*format{
		"clusterEndpoint": {want: "an https URL without a path, such as https://10.0.0.10:6443", pattern: `^https://[^/?#@\s]+/?$`, longest: 300,
			check: func(s string) error { return plainURL(s) }},
		"s3Endpoint": {want: "an http or https URL without a path, such as https://s3.example.com", pattern: `^https?://[^/?#@\s]+/?$`, longest: 300,
			check: func(s string) error { return plainURL(s) }},
		"machineEndpoint": {want: "an IP address or DNS name with an optional port, such as 10.0.0.11 or [fd00::11]:50000",
			pattern: `^[0-9A-Za-z.:\[\]-]+$`, longest: 300, check: hostAndPort, normal: withoutRootDot},
		"image": {want: "an image without a tag or digest, such as factory.talos.dev/metal-installer/<schematic> " +
			"(talosVersion is the tag)",
			pattern: `^` + imagePattern + `$`, longest: 300},
		"taggedImage": {want: "an installer image tagged with a version, such as ghcr.io/siderolabs/installer:v1.13.6",
			pattern: `^` + imagePattern + `:v` + versionPattern + `$`, longest: 400},
		"device": {want: `a device path, such as /dev/sda`, pattern: `^/dev/[A-Za-z0-9][-A-Za-z0-9_.:+@/]*$`, longest: 300, check: cleanPath},
		"cidr":   {want: "a network in CIDR notation, such as 10.244.0.0/16", pattern: `^[0-9A-Fa-f.:]+/[0-9]{1,3}$`, check: network},
		"path":   {want: "a path relative to this file, with forward slashes, such as patches/time.yaml", pattern: `^[^/\\\x00-\x1f\x7f][^\\\x00-\x1f\x7f]*$`, longest: 1024},
		"region": {want: "a region name, such as eu-1", pattern: `^[A-Za-z0-9][-A-Za-z0-9]{0,62}$`},
		"bucket": {want: "a bucket name: 3 to 63 lower-case letters, digits, \"-\" and \".\"",
			pattern: `^[a-z0-9][-a-z0-9.]{1,61}[a-z0-9]$`},
		"directory": {want: "a relative path below the agent's --backup-root, such as prod; no part may start with a dot",
			pattern: `^[-A-Za-z0-9_][-A-Za-z0-9_.]*(/[-A-Za-z0-9_][-A-Za-z0-9_.]*)*$`, longest: 255},
		"prefix": {want: "a path with single slashes and no leading slash, such as backups/prod",
			pattern: `^[-A-Za-z0-9_.=]+(/[-A-Za-z0-9_.=]+)*/?$`, longest: 512, check: cleanPrefix,
			normal: func(s string) string { return strings.TrimSuffix(s, "/") }},
	}
}

func choiceFormats() map[string]*format {
	choice := func(values ...string) *format { return &format{want: either(values), enum: values} }
	operations := choice(operationKinds()...)
	return map[string]*format{
		"controlPlanes": {want: "1, 3 or 5 (an even number adds no fault tolerance)", ints: []int{1, 3, 5}},
		"authority":     choice("talos", "kubernetes", "etcd"),
		"kept":          {want: "0 or more", least: 0},
		"positive":      {want: "1 or more", least: 1},
		"role":          choice(string(RoleControlPlane), string(RoleWorker)),
		"mode":          choice(ModeManage, ModeObserve),
		"reboots":       choice(string(RebootsAutomatic), string(RebootsWindow), string(RebootsManual)),
		"rebootMode":    choice(RebootModeKexec, RebootModeDefault, RebootModePowerCycle),
		"manifests":     choice(ManifestsBuiltin, ManifestsAll, ManifestsNone),
		"evict":         choice(EvictOnRemove, EvictAlways),
		"cni":           choice("flannel", "none"),
		"addressing":    choice("auto", "path", "host"),
		"operationKind": operations,
		"nodeAction":    choice(nodeActions("")...),
		"service":       choice("kubelet", "containerd", "cri"),
		"reclaimMode":   choice(ReclaimMaintenance, ReclaimRemoved, ReclaimRunning),
		"then":          choice("powerOff", "reboot"),
		"accepted":      choice("accepted"),
		"scope":         choice("cluster", "machine", "backup", "operation"),
		"severity":      choice("error", "warning"),
	}
}

// Choices returns the values that a field of a kind allows, or nil if they are not enumerated.
func Choices(field reflect.StructField) []string {
	if form := choiceFormats()[field.Tag.Get("is")]; form != nil {
		return form.enum
	}
	return nil
}

// either joins values as "a, b or c".
func either(values []string) string { return plural.Join(values, "or") }

// ownUUID refuses the UUIDs that many boards share: another machine with the same one would pass for this one.
func ownUUID(s string) error {
	const wayOut = "set a unique UUID with the board vendor's tool"
	switch strings.ToLower(s) {
	case "00000000-0000-0000-0000-000000000000":
		return fmt.Errorf("boards without a UUID report all zeros, so it does not identify a machine; %s", wayOut)
	case "ffffffff-ffff-ffff-ffff-ffffffffffff":
		return fmt.Errorf("boards without a UUID report all Fs, so it does not identify a machine; %s", wayOut)
	case "03000200-0400-0500-0006-000700080009", "00020003-0004-0005-0006-000700080009":
		return fmt.Errorf("many boards share this firmware placeholder, so it does not identify a machine; %s", wayOut)
	}
	return nil
}

func digestBase64(s string) error {
	if _, err := base64.StdEncoding.Strict().DecodeString(s); err != nil {
		return fmt.Errorf("it is not valid base64; copy the whole value from the machine's console")
	}
	return nil
}

func snapshotTime(s string) error {
	if _, err := time.Parse("etcd-20060102T150405Z.snapshot.age", s); err != nil {
		return fmt.Errorf("its date or time is invalid")
	}
	return nil
}

// plainURL checks the host and port of a URL whose form the pattern has already held.
func plainURL(s string) error {
	u, err := url.Parse(s)
	if err != nil {
		return fmt.Errorf("it is not a URL")
	}
	if err := host(u.Hostname()); err != nil {
		return err
	}
	if strings.HasSuffix(u.Host, ":") {
		return fmt.Errorf("its port is missing after the colon")
	}
	return port(u.Port())
}

func withV(version string) string { return "v" + strings.TrimPrefix(version, "v") }

// withoutRootDot removes the final dot of a DNS name, which a port may follow. Certificates and
// Kubernetes names do not have it.
func withoutRootDot(s string) string {
	host, _ := splitEndpoint(s)
	return strings.Replace(s, host, strings.TrimSuffix(host, "."), 1)
}

func hostAndPort(s string) error {
	s = withoutRootDot(s)
	if _, err := netip.ParseAddr(s); err == nil {
		return host(s)
	}
	name, number := splitEndpoint(s)
	if number == "" && strings.HasSuffix(s, ":") {
		return fmt.Errorf("its port is missing after the colon")
	}
	if strings.ContainsAny(name, "[]") || strings.Contains(s, "[") != strings.Contains(name, ":") {
		return fmt.Errorf("an IPv6 address with a port must be in brackets, such as [fd00::11]:50000")
	}
	if err := host(name); err != nil {
		return err
	}
	return port(number)
}

// host checks an IP address or DNS name.
func host(s string) error {
	if address, err := netip.ParseAddr(s); err == nil {
		switch {
		case address.Zone() != "":
			return fmt.Errorf("an IPv6 zone is valid on one host only; use an address without a zone")
		case address.IsUnspecified() || address.IsMulticast():
			return fmt.Errorf("%s is not a unicast address", address)
		}
		return nil
	}
	last := s[strings.LastIndexByte(s, '.')+1:]
	switch {
	case s == "":
		return fmt.Errorf("its host is missing")
	case last == "":
		return fmt.Errorf("remove the trailing dot from its host: %s", shown(strings.TrimRight(s, ".")))
	case strings.Trim(last, "0123456789") == "":
		return fmt.Errorf("it is not a valid IP address; IPv4 needs four numbers from 0 to 255")
	case len(s) > 253 || !isDNSName(strings.ToLower(s)):
		return fmt.Errorf("its host is neither an IP address nor a DNS name")
	}
	return nil
}

// isDNSName is dnsPattern without a regular expression.
func isDNSName(s string) bool {
	for _, label := range strings.Split(s, ".") {
		if label == "" || len(label) > 63 || label[0] == '-' || label[len(label)-1] == '-' {
			return false
		}
		for i := range len(label) {
			if c := label[i]; (c < 'a' || c > 'z') && (c < '0' || c > '9') && c != '-' {
				return false
			}
		}
	}
	return true
}

func port(s string) error {
	if s == "" {
		return nil
	}
	if number, err := strconv.ParseUint(s, 10, 16); err != nil || number == 0 {
		return fmt.Errorf("its port must be between 1 and 65535")
	}
	return nil
}

func network(s string) error {
	prefix, err := netip.ParsePrefix(s)
	if err != nil {
		return fmt.Errorf("it must be a network in CIDR notation, such as 10.244.0.0/16")
	}
	if prefix.Masked() != prefix {
		return fmt.Errorf("it has host bits set; did you mean %s?", prefix.Masked())
	}
	return nil
}

func cleanPath(s string) error {
	if path.Clean(s) != s {
		return fmt.Errorf("it must be a clean path: %s", path.Clean(s))
	}
	return nil
}

func cleanPrefix(s string) error {
	for _, part := range strings.Split(s, "/") {
		if part == "." || part == ".." {
			return fmt.Errorf("it must not contain the path element %q", part)
		}
	}
	return nil
}
