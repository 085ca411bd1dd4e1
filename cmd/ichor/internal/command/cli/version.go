package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/siderolabs/talos/pkg/machinery/gendata"
	"github.com/spf13/cobra"
)

// Version is set by the build (make build); a plain go install takes it from the module.
var Version = ""

// ReleaseURL is where releases are downloaded from. The release workflow sets it (make dist RELEASE_URL=...).
var ReleaseURL = ""

// versionInfo is what `ichor version -o json` prints.
type versionInfo struct {
	Version   string `json:"version"`
	Commit    string `json:"commit,omitempty"`
	Go        string `json:"go"`
	Platform  string `json:"platform"`
	Machinery string `json:"talosMachinery,omitempty"`
}

func ReadVersion() versionInfo {
	info := versionInfo{Version: Version, Go: runtime.Version(),
		Platform: runtime.GOOS + "/" + runtime.GOARCH, Machinery: gendata.VersionTag}
	build, ok := debug.ReadBuildInfo()
	if !ok {
		return info
	}
	info.Version = cmp.Or(info.Version, build.Main.Version)
	for _, setting := range build.Settings {
		if setting.Key == "vcs.revision" {
			info.Commit = setting.Value
		}
	}
	return info
}

func (a *App) VersionCommand() *cobra.Command {
	var output string
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print the Ichor and Talos API versions",
		Args:  cobra.NoArgs,
		RunE:  func(*cobra.Command, []string) error { return a.PrintVersion(output) },
	}
	AddOutput(cmd.Flags(), &output, "text", "json")
	return cmd
}

func (a *App) PrintVersion(output string) error {
	info := ReadVersion()
	if output == "json" {
		return json.NewEncoder(a.Out).Encode(info)
	}
	fmt.Fprintf(a.Out, "ichor %s (%s, %s, Talos machinery %s)\n", info.Version, info.Go, info.Platform, info.Machinery)
	return nil
}
