package schema

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// maxListedMachines is how many machines of any name fit into MaxOperationSize.
const maxListedMachines = 100

// ShutdownOf returns the shutdown of the machines, which are UUIDs by name.
func ShutdownOf(confirm string, machines map[string]string) *ShutdownOperation {
	if len(machines) > maxListedMachines {
		return &ShutdownOperation{Confirm: confirm, Digest: machinesDigest(machines)}
	}
	return &ShutdownOperation{Confirm: confirm, Machines: machines}
}

// Names reports whether the operation names exactly these machines.
func (s ShutdownOperation) Names(machines map[string]string) bool {
	if s.Digest != "" {
		return s.Digest == machinesDigest(machines)
	}
	return maps.EqualFunc(s.Machines, machines, strings.EqualFold)
}

func machinesDigest(machines map[string]string) string {
	hash := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(machines)) {
		fmt.Fprintf(hash, "%s %s\n", name, strings.ToLower(machines[name]))
	}
	return fmt.Sprintf("%x", hash.Sum(nil))
}

func (d *decoder) checkShutdown(s ShutdownOperation) {
	if (len(s.Machines) == 0) == (s.Digest == "") {
		d.problem(d.at("spec.shutdown"), "spec.shutdown must have either machines or digest; 'ichor cluster shutdown' writes it")
	}
}

func summarizeShutdown(s OperationSpec) string {
	machines := machineLabels(s.Shutdown.Machines)
	if s.Shutdown.Digest != "" {
		machines = "the machines with the digest " + s.Shutdown.Digest
	}
	return fmt.Sprintf("powers off all of %s without draining: %s", s.ClusterRef.Name, machines)
}
