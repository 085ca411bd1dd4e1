// Package flagset validates the extra arguments of a machine config against the flags of the real
// programs.
//
// etcd's flags come from its own flag set. Each text file lists the flags that a Kubernetes program
// prints for --help; docs/dev/talossim.md has the versions and the command that regenerates a list.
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

// reserved are the flags that Talos's controllers do not let a config override.
var reserved = map[string]string{
	"kube-apiserver": `authorization-config client-ca-file encryption-provider-config etcd-cafile etcd-certfile
		etcd-keyfile etcd-servers kubelet-client-certificate kubelet-client-key proxy-client-cert-file
		proxy-client-key-file requestheader-client-ca-file service-account-key-file
		service-account-signing-key-file tls-cert-file tls-private-key-file`,
	"kube-controller-manager": `authentication-kubeconfig authorization-kubeconfig cluster-signing-cert-file
		cluster-signing-key-file root-ca-file service-account-private-key-file`,
	"kube-scheduler": "authentication-kubeconfig authorization-kubeconfig config kubeconfig",
}

// OverridesReserved reports whether Talos refuses to define a static pod with the extra arguments.
func OverridesReserved(program string, extra map[string][]string) bool {
	return slices.ContainsFunc(strings.Fields(reserved[program]), func(name string) bool { return len(extra[name]) > 0 })
}
