package soak

import (
	"fmt"
	"strings"
)

const sharedFile = "patches/shared.yaml"

func sharedKey(value int) string { return fmt.Sprint("soak.shared-", value) }

// sharedLine returns the setting that the shared patch gives a cluster, or "".
func (f *fleet) sharedLine(c *wantedCluster) string {
	if f.shared == 0 || c.ownPatchesOnly {
		return ""
	}
	value := f.shared
	if f.sharesLive {
		value += f.clusters[0].live
	}
	return sharedKey(value) + `: "1"`
}

// addSharedPatch puts the shared patch before a cluster's own.
func (f *fleet) addSharedPatch(c *wantedCluster, files map[string]string, folder string) {
	line := f.sharedLine(c)
	if line == "" {
		return
	}
	files[sharedFile] = "machine:\n  sysctls:\n    " + line + "\n"
	files[folder+"cluster.yaml"] = strings.Replace(files[folder+"cluster.yaml"], "all: [", "all: [{file: ../../"+sharedFile+"}, ", 1)
}
