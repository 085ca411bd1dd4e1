package core

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/health"
	"ichor.maesh.dev/talos/machineconfig/kernelsettings"
)

// A declared sysctl, sysfs value or module must be in effect after a change, unless it had failed
// before. Without a change, a failure only sets a condition: no rollback would repair it.

const kernelPrefix = "kernel/"

// IsKernelProblem reports whether a problem is one of KernelProblems.
func IsKernelProblem(p health.Problem) bool { return strings.HasPrefix(p.Component, kernelPrefix) }

// KernelProblems returns the settings that have failed since a baseline, which may be nil.
func KernelProblems(in *Input, before *clusterstate.KernelBaseline, seen Seen) (problems health.Problems) {
	if before == nil || seen.Active == nil {
		return nil
	}
	if seen.Kernel == nil {
		return health.Problems{{Component: kernelPrefix, Message: "its kernel settings cannot be read"}}
	}
	for _, name := range checkedSettings(in, seen) {
		works := seen.Kernel[name]
		newlyFailed := works == fact.No && !slices.Contains(before.Failed, StoredSetting(name))
		unloaded := works == fact.Unknown && slices.Contains(before.Loaded, StoredSetting(name))
		if newlyFailed || unloaded {
			problems = append(problems, health.Problem{Component: kernelPrefix + name, Message: describeSetting(name)})
		}
	}
	return problems
}

// StoredSetting returns the form in which a baseline lists a setting. A module's name is a value of
// the config, and may come from an encrypted patch.
func StoredSetting(name string) string {
	if kernelsettings.IsModule(name) {
		return fmt.Sprintf("module #%.8x", sha256.Sum256([]byte(name)))
	}
	return name
}

// checkedSettings omits those that the user ignores, such as one that the kernel accepts only once per boot.
func checkedSettings(in *Input, seen Seen) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(seen.Kernel)), func(name string) bool {
		_, key, _ := strings.Cut(name, " ")
		return in.Cluster.Object.Spec.Rollout.Workloads.Ignores(key)
	})
}

// FailedSettings describes the declared settings that are not in effect on a running machine.
func FailedSettings(in *Input, seen Seen) (messages []string) {
	for _, name := range checkedSettings(in, seen) {
		if seen.Kernel[name] == fact.No && seen.Stage == "running" {
			messages = append(messages, describeSetting(name))
		}
	}
	return messages
}

func describeSetting(name string) string {
	if kernelsettings.IsModule(name) {
		return fmt.Sprintf("%s is not loaded", printable.Text(name))
	}
	return fmt.Sprintf("%s is not in effect", printable.Text(name))
}
