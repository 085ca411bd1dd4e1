// Package setting checks the values of settings and gives each one spelling, whether it comes from
// a flag, a variable, the config file or the team's file.
//
// Each parser calls the function that later uses the value, so the two cannot disagree.
package setting

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"net/url"
	"path"
	"path/filepath"
	"strconv"
	"strings"

	"ichor.maesh.dev/backup/keeper"
	"ichor.maesh.dev/cmd/ichor/internal/agent/forge"
	"ichor.maesh.dev/internal/file/fileurl"
	"ichor.maesh.dev/internal/git/gitlocation"
	"ichor.maesh.dev/internal/network/nodeproxy"
	"ichor.maesh.dev/internal/network/oidcconfig"
	"ichor.maesh.dev/internal/network/s3server"
	"ichor.maesh.dev/internal/text/duration"
	"ichor.maesh.dev/statefile/objectstore"
)

// A Parser returns the normal form of a setting's values, which means the same as they do. Its
// errors quote no URL, because one may contain a password.
type Parser func(values []string) ([]string, error)

// The parsers of the settings that have a form.
var (
	Bool         = each(parseBool)
	Duration     = unchanged(checkDuration)
	State        = each(parseState)
	Endpoint     = each(parseEndpoint)
	Addressing   = unchanged(errorOf(s3server.ParseAddressing))
	Bucket       = each(parseBucket)
	FleetPath    = each(parseFleetPath)
	Repository   = unchanged(errorOf(gitlocation.Parse))
	Branch       = unchanged(gitlocation.CheckBranch)
	Network      = unchanged(errorOf(ParseNetwork))
	Forge        = unchanged(errorOf(forge.ParseKind))
	ForgeURL     = unchanged(errorOf(forge.ParseServer))
	ForgeRepo    = unchanged(errorOf(forge.ParseRepo))
	Listen       = unchanged(checkListen)
	OIDCIssuer   = unchanged(oidcconfig.CheckIssuer)
	OIDCRedirect = unchanged(errorOf(oidcconfig.ParseRedirect))
	OIDCRule     = unchanged(oidcconfig.CheckRule)
	LogFormat    = unchanged(CheckLogFormat)
	LogLevel     = unchanged(errorOf(ParseLogLevel))
)

// NodeProxies is the [Parser] of --node-proxy, whose entries must not overlap.
func NodeProxies(values []string) ([]string, error) {
	if _, err := nodeproxy.Parse(values); err != nil {
		return nil, fmt.Errorf("%w; for 'ssh -D 1080', use socks5://127.0.0.1:1080", err)
	}
	return values, nil
}

// each makes a parser from one for a single value.
func each(parse func(string) (string, error)) Parser {
	return func(values []string) ([]string, error) {
		var parsed []string
		for _, value := range values {
			normal, err := parse(value)
			if err != nil {
				return nil, err
			}
			parsed = append(parsed, normal)
		}
		return parsed, nil
	}
}

// unchanged makes a parser for values that are never compared, and so keep their spelling.
func unchanged(check func(string) error) Parser {
	return each(func(value string) (string, error) { return value, check(value) })
}

func errorOf[T any](parse func(string) (T, error)) func(string) error {
	return func(value string) error {
		_, err := parse(value)
		return err
	}
}

func parseBool(text string) (string, error) {
	value, err := strconv.ParseBool(text)
	if err != nil {
		return "", errors.New("it must be true or false")
	}
	return strconv.FormatBool(value), nil
}

func checkDuration(text string) error {
	value, err := duration.Parse(text)
	if err == nil && value < 0 {
		return errors.New("it must not be negative")
	}
	return err
}

func parseState(text string) (string, error) {
	where, err := objectstore.ParseStoreURL(text)
	if err != nil {
		return "", err
	}
	normal := strings.TrimSuffix((&url.URL{Scheme: "s3", Host: where.Bucket, Path: "/" + where.Prefix}).String(), "/")
	if where.Folder != "" {
		where.Folder = filepath.Clean(where.Folder) // The store does the same.
		normal = fileurl.Native.URL(where.Folder)
	}
	// A few locations, such as the root directory, have no normal form that selects the same state.
	if again, _ := objectstore.ParseStoreURL(normal); again != where {
		return text, nil
	}
	return normal, nil
}

func parseBucket(text string) (string, error) {
	if _, err := keeper.ParseOwn([]string{text}); err != nil {
		return "", errors.New("the destination is not a bucket; use s3://bucket/prefix")
	}
	return parseState(text)
}

func parseEndpoint(text string) (string, error) {
	endpoint, err := s3server.ParseEndpoint(text)
	if err != nil {
		return "", err
	}
	return (&url.URL{Scheme: endpoint.Scheme, Host: endpoint.Host}).String(), nil
}

// parseFleetPath parses a directory that is given from the top of the repository.
func parseFleetPath(text string) (string, error) {
	clean := path.Clean(strings.Trim(strings.ReplaceAll(text, `\`, "/"), "/"))
	if clean == ".." || strings.HasPrefix(clean, "../") {
		return "", fmt.Errorf("%s is not inside the repository; use a path relative to the top of the repository", text)
	}
	return clean, nil
}

// ParseNetwork parses a CIDR.
func ParseNetwork(text string) (netip.Prefix, error) {
	network, err := netip.ParsePrefix(text)
	if err != nil {
		return netip.Prefix{}, fmt.Errorf("%s is not a CIDR; use a value such as 10.0.0.0/24", text)
	}
	return network.Masked(), nil
}

// NoListener is the value of --listen that disables the agent's web server.
const NoListener = "none"

func checkListen(address string) error {
	if _, _, err := net.SplitHostPort(address); err != nil && address != NoListener {
		return fmt.Errorf("%s is not of the form HOST:PORT; use a value such as 127.0.0.1:4246, or %s", address, NoListener)
	}
	return nil
}

// CheckLogFormat accepts text and json.
func CheckLogFormat(format string) error {
	if format != "text" && format != "json" {
		return fmt.Errorf("unknown log format %s; use text or json", format)
	}
	return nil
}

// ParseLogLevel parses the name of a level.
func ParseLogLevel(text string) (slog.Level, error) {
	var level slog.Level
	if level.UnmarshalText([]byte(text)) != nil {
		return 0, fmt.Errorf("unknown log level %s; use debug, info, warn or error", text)
	}
	return level, nil
}
