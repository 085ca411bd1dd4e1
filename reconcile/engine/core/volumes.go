package core

import (
	"cmp"
	"fmt"
	"slices"

	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/health"
)

// A declared volume must be ready after a boot or a config change, unless it had failed before.
// One that fails while nothing changes only sets a condition: no rollback would repair it.

// ToleratedVolumes returns the failed volumes that do not make a machine unhealthy.
func ToleratedVolumes(in *Input, name string) (ids []string) {
	memory := in.Record(name)
	seen, _ := in.Observed(name)
	if seen.Active == nil {
		return memory.FailedVolumes
	}
	f := in.State.FlightOf(name)
	changing := f.Intent != nil || f.Rollout != nil
	foundRunning := memory.BootID == "" && memory.ConfigSentTo == ""
	sameBoot := memory.BootID == seen.BootID || foundRunning
	steady := !changing && memory.Unhealthy == nil && sameBoot
	for _, volume := range seen.Volumes {
		if !volume.Ready && (steady || slices.Contains(memory.FailedVolumes, volume.ID)) {
			ids = append(ids, volume.ID)
		}
	}
	return ids
}

func volumeProblems(in *Input, name string, seen Seen) (problems health.Problems) {
	if len(seen.Volumes) == 0 {
		return nil
	}
	tolerated := ToleratedVolumes(in, name)
	for _, volume := range seen.Volumes {
		if !volume.Ready && !slices.Contains(tolerated, volume.ID) {
			problems = append(problems, health.Problem{Component: volumePrefix + volume.ID, Message: DescribeVolume(volume)})
		}
	}
	return problems
}

const volumePrefix = "volume/"

// DescribeVolume describes a volume that is not ready, in Talos's words.
func DescribeVolume(v talos.Volume) string {
	return fmt.Sprintf("volume %s is not ready (%s)", v.ID, cmp.Or(v.Message, v.Phase, "no status"))
}
