package meaning

import (
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strconv"
	"strings"

	"ichor.maesh.dev/talos/machineconfig/machinefiles"
)

// Differences defines "the same config" across forms and contracts: two configs are the same if it
// returns nothing. Unlike [Settings.Changes], it omits inherent changes, settings that have no
// effect, and the form in which files are written.
func (s Settings) Differences(after Settings) []Change {
	return slices.DeleteFunc(s.effective().Changes(after.effective()), func(c Change) bool {
		// The new form requires the name, which workers did not have before contract v1.8.
		gainsName := c.Setting == "KubeClusterConfig.clusterName" && c.Before == ""
		return gainsName || c.Inherent()
	})
}

// IsWorker reports whether the settings are those of a worker.
func (s Settings) IsWorker() bool { return s.Get("machine.type") == "worker" }

// effective returns a copy with only the settings that decide what a machine does.
func (s Settings) effective() Settings {
	e := Settings{}
	maps.Copy(e, s)
	if s.Get("HostnameConfig.hostname") != "" {
		delete(e, "HostnameConfig.autoHostname")
	}
	worker := s.IsWorker()
	for _, family := range []string{"IPv4", "IPv6"} {
		// Only kube-controller-manager uses the mask, and its flag takes precedence.
		if worker || s.NodeMaskFlag(family) != "" {
			delete(e, "KubeNetworkConfig.nodeCIDRMaskSize"+family)
		}
	}
	for _, prefix := range []string{"machine.files[", "EtcFileConfig/", "CRICustomizationConfig/"} {
		maps.DeleteFunc(e, func(name string, _ value) bool { return strings.HasPrefix(name, prefix) })
	}
	e["machine.files"] = value{text: fmt.Sprintf("%q", s.fileWrites())}
	e["CRICustomizationConfig"] = value{text: fmt.Sprintf("%q", s.containerdParts())}
	return e
}

// NodeMaskFlag returns the size of a Node's pod range that a flag sets for "IPv4" or "IPv6", or "".
func (s Settings) NodeMaskFlag(family string) string {
	return s.Get("KubeControllerManagerConfig.extraArgs.node-cidr-mask-size-" + strings.ToLower(family))
}

type fileWrite struct{ op, mode, content string }

// fileWrites returns the writes to each path in their order, apart from containerd's settings.
func (s Settings) fileWrites() map[string][]fileWrite {
	writes := map[string][]fileWrite{}
	for n := 0; ; n++ {
		entry := fmt.Sprintf("machine.files[%d].", n)
		path, exists := s[entry+"path"]
		if !exists {
			break
		}
		writes[path.text] = append(writes[path.text], fileWrite{s.Get(entry + "op"), s[entry+"permissions"].text, s.Get(entry + "content")})
	}
	delete(writes, machinefiles.Containerd)
	for _, name := range s.documentNames("EtcFileConfig") {
		document, path := "EtcFileConfig/"+name+".", "/etc/"+name
		mode := s.Get(document + "mode")
		if bits, err := strconv.ParseUint(mode, 0, 32); err == nil {
			mode = fs.FileMode(bits).String()
		}
		writes[path] = append(writes[path], fileWrite{"overwrite", mode, s.Get(document + "contents")})
	}
	return writes
}

// containerdParts returns containerd's settings in the order in which Talos merges them.
func (s Settings) containerdParts() (parts []string) {
	for _, name := range s.documentNames("CRICustomizationConfig") {
		parts = append(parts, s.Get("CRICustomizationConfig/"+name+".content"))
	}
	return parts
}

// documentNames returns the sorted names of the documents of a kind.
func (s Settings) documentNames(kind string) (names []string) {
	for name, v := range s {
		if strings.HasPrefix(name, kind+"/") {
			names = append(names, v.keys[0])
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
