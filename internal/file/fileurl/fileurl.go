// Package fileurl converts between native paths and file URLs, in which a Windows drive follows a slash.
package fileurl

import (
	"net/url"
	"regexp"
	"runtime"
	"strings"
)

// Style is a convention for paths. Tests use the one of another platform.
type Style bool

// The styles. Native is that of this platform.
const (
	Unix    Style = false
	Windows Style = true
	Native  Style = runtime.GOOS == "windows"
)

var drive = regexp.MustCompile(`^/?[A-Za-z]:([/\\]|$)`)

// URL returns the file URL of an absolute path.
func (s Style) URL(path string) string {
	if s == Windows {
		if path = strings.ReplaceAll(path, `\`, "/"); drive.MatchString(path) {
			path = "/" + strings.TrimPrefix(path, "/")
		}
	}
	return (&url.URL{Scheme: "file", Path: path}).String()
}

// Path converts the decoded path of a file URL to a native one.
func (s Style) Path(urlPath string) string {
	if s == Unix {
		return urlPath
	}
	if drive.MatchString(urlPath) {
		urlPath = strings.TrimPrefix(urlPath, "/")
	}
	return strings.ReplaceAll(urlPath, "/", `\`)
}

// Parse returns the native path of a file URL without a host, or "" for any other text.
func (s Style) Parse(text string) string {
	if parsed, err := url.Parse(text); err == nil && parsed.Scheme == "file" && parsed.Host == "" {
		return s.Path(parsed.Path)
	}
	return ""
}

// ExpandHome replaces a leading ~ in a command-line argument, which Windows shells leave to the program.
func (s Style) ExpandHome(argument, home string) string {
	if s == Windows && home != "" && (strings.HasPrefix(argument, "~/") || strings.HasPrefix(argument, `~\`)) {
		return home + strings.ReplaceAll(argument[1:], "/", `\`)
	}
	return argument
}
