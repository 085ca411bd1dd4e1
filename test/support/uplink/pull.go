package uplink

import (
	"fmt"
	"strings"
)

// The errors of a failed pull are as long as Talos's: each layer repeats the image, and the cause comes last.

// PullNotFound returns Talos's error for an image that the registry lacks.
func PullNotFound(image string) string {
	return fmt.Sprintf("error pulling image: %s: %s: not found", unresolved(image), image)
}

// PullUnreachable returns Talos's error for a registry that the machine cannot reach.
func PullUnreachable(image string, cause error) string {
	host, path, _ := strings.Cut(image, "/")
	url := "https://" + host + "/v2/" + strings.Replace(path, ":", "/manifests/", 1)
	return fmt.Sprintf("%s: failed to do request: Head %q: %s", unresolved(image), url, cause)
}

func unresolved(image string) string {
	return fmt.Sprintf("failed to pull image %q: failed to resolve reference %[1]q", image)
}
