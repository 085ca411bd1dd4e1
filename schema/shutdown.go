package schema

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// OperationShutdown powers off a whole cluster.
const OperationShutdown OperationKind = "shutdown"

// maxListedMachines is how many machines of any name fit into MaxOperationSize.
const maxListedMachines = 100

// ShutdownOperation powers off every machine of a cluster.
type ShutdownOperation struct {
	// Confirm is the cluster's name.
	Confirm string `json:"confirm" is:"label"`
	// Machines are the UUIDs, by name, of the approved machines and of any others that Ichor still manages.
	Machines map[string]string `json:"machines,omitempty" keys:"label" is:"uuid"`
	// Digest replaces machines in a large cluster. It is the SHA-256 of their sorted lines "NAME UUID\n".
	Digest string `json:"digest,omitempty" is:"sha256"`
}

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
		d.problem(d.at("spec.shutdown"), "spec.shutdown must have either machines or digest; 'ichor run-op shutdown' writes it")
	}
}

func summarizeShutdown(s OperationSpec) string {
	machines := machineLabels(s.Shutdown.Machines)
	if s.Shutdown.Digest != "" {
		machines = "the machines with the digest " + s.Shutdown.Digest
	}
	return fmt.Sprintf("powers off all of %s without draining: %s", s.ClusterRef.Name, machines)
}
