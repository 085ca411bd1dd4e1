// Package flagset validates the extra arguments of a machine config against the flags of the real
// programs.
//
// etcd's flags come from its own flag set. Each text file lists the flags that a Kubernetes program
// prints for --help; docs/talossim.md has the versions and the command that regenerates a list.
package flagset

import (
	"embed"
	"flag"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	etcd "go.etcd.io/etcd/server/v3/embed"
)

//go:embed *.txt
var lists embed.FS

// Format returns extra arguments as a command line, sorted by name.
func Format(extra map[string][]string) []string {
	var args []string
	for _, name := range slices.Sorted(maps.Keys(extra)) {
		for _, value := range extra[name] {
			args = append(args, "--"+name+"="+value)
		}
	}
	return args
}

// Names returns the sorted flag names of a Kubernetes program, or nothing for any other program.
func Names(program string) []string {
	data, _ := lists.ReadFile(program + ".txt") // a missing list has no names
	return strings.Fields(string(data))
}

// CheckKubernetes returns an error if a Kubernetes program would reject a flag name in args.
func CheckKubernetes(program string, args []string) error {
	known := Names(program)
	for _, arg := range args {
		name, _, _ := strings.Cut(strings.TrimPrefix(arg, "--"), "=")
		// Kubernetes accepts underscores in place of hyphens.
		if !slices.Contains(known, strings.ReplaceAll(name, "_", "-")) {
			return fmt.Errorf("unknown flag: --%s", name)
		}
	}
	return nil
}

// ParseEtcd parses args as etcd does, including their values.
func ParseEtcd(args []string) (*etcd.Config, error) {
	config := etcd.NewConfig()
	set := flag.NewFlagSet("etcd", flag.ContinueOnError)
	set.SetOutput(io.Discard)
	config.AddFlags(set)
	// etcd's main package adds these to the flags of the embedded server.
	for _, name := range []string{"config-file", "discovery-fallback", "initial-cluster-state", "v2-deprecation"} {
		set.String(name, "", "")
	}
	return config, set.Parse(args)
}
