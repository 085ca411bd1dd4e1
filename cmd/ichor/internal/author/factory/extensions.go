package factory

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path"
	"slices"
	"strings"

	"ichor.maesh.dev/schema"
)

// UnlistedError names the extensions that a factory does not offer for a Talos version.
type UnlistedError struct {
	Version  string
	Unlisted []string
}

func (e *UnlistedError) Error() string {
	return fmt.Sprintf("for Talos %s, the factory does not list %s", e.Version, strings.Join(e.Unlisted, "; "))
}

// maxList bounds a factory's list of extensions or versions.
const maxList = 4 << 20

// CheckExtensions returns an [*UnlistedError] unless the factory lists each extension. A factory
// registers any name, and fails only when a machine pulls the installer.
func CheckExtensions(ctx context.Context, client *http.Client, factoryURL, version string, extensions []string) error {
	var listed []struct{ Name string }
	if err := getList(ctx, client, factoryURL, path.Join("version", version, "extensions", "official"), "", "extensions for Talos "+version, &listed); err != nil {
		return err
	}
	var names []string
	for _, extension := range listed {
		names = append(names, extension.Name)
	}
	unlisted := &UnlistedError{Version: version}
	for _, name := range extensions {
		if !slices.Contains(names, name) && !slices.Contains(names, currentName(name)) {
			unlisted.Unlisted = append(unlisted.Unlisted, fmt.Sprintf("%.100q%s", name, suggestion(name, names)))
		}
	}
	if len(unlisted.Unlisted) > 0 {
		return unlisted
	}
	return nil
}

// renamed has the former names of official extensions, which a factory accepts but does not list.
var renamed = map[string]string{
	"amdgpu-firmware":                "amdgpu",
	"gasket":                         "gasket-driver",
	"i915-ucode":                     "i915",
	"nonfree-kmod-nvidia":            "nonfree-kmod-nvidia-lts",
	"nvidia-container-toolkit":       "nvidia-container-toolkit-lts",
	"nvidia-fabricmanager":           "nvidia-fabric-manager-lts",
	"nvidia-open-gpu-kernel-modules": "nvidia-open-gpu-kernel-modules-lts",
	"talos-vmtoolsd":                 "vmtoolsd-guest-agent",
	"usb-modem":                      "usb-modem-drivers",
	"v4l-uvc":                        "v4l-uvc-drivers",
	"xe-guest-utilities":             "xen-guest-agent",
}

func currentName(extension string) string {
	owner, name := path.Split(extension)
	return owner + cmp.Or(renamed[name], name)
}

// getList decodes a list that a factory serves. what names it in the error.
func getList(ctx context.Context, client *http.Client, factoryURL, route, query, what string, list any) error {
	base, err := parseURL(factoryURL)
	if err != nil {
		return err
	}
	target := base.JoinPath(route)
	target.RawQuery = query
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, target.String(), nil)
	if err != nil {
		return err
	}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode != http.StatusOK || json.NewDecoder(io.LimitReader(response.Body, maxList)).Decode(list) != nil {
		return fmt.Errorf("%s did not list its %s (status %d)", base.Host, what, response.StatusCode)
	}
	return nil
}

func suggestion(name string, names []string) string {
	if n := slices.IndexFunc(names, func(listed string) bool { return strings.HasSuffix(listed, "/"+name) }); n >= 0 {
		return fmt.Sprintf("; did you mean %q?", names[n])
	}
	return schema.DidYouMean(name, names)
}
