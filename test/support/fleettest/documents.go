package fleettest

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"ichor.maesh.dev/schema"
)

// The documents end inside their spec, so a test can append further fields.

// Cluster returns a TalosCluster whose secrets are in secrets.age.
func Cluster(name, id, host string, controlPlanes int) string {
	return fmt.Sprintf(`apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosCluster
metadata: {name: %s}
spec:
  id: %q
  endpoint: https://%s:6443
  talosVersion: v1.13.6
  kubernetesVersion: v1.36.2
  contract: v1.13
  controlPlane: {count: %d}
  secrets: {file: secrets.age}
  install: {disk: /dev/sda}
`, name, id, host, controlPlanes)
}

// Role returns the role that a test machine's name implies.
func Role(name string) schema.Role {
	if strings.Contains(name, "cp-") {
		return schema.RoleControlPlane
	}
	return schema.RoleWorker
}

// Approved returns the approval time of the nth machine. The first control plane bootstraps.
func Approved(n int) time.Time { return time.Date(2026, 11, 29, 9, n, 0, 0, time.UTC) }

// Machine returns a TalosMachine. The zero time leaves it unapproved.
func Machine(cluster, name, endpoint, uuid string, approved time.Time) string {
	text := fmt.Sprintf(`apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosMachine
metadata: {name: %s}
spec:
  clusterRef: {name: %s}
  role: %s
  endpoint: %s
  uuid: %s
  hostname: %[1]s
  approved: %[6]t
`, name, cluster, Role(name), endpoint, uuid, !approved.IsZero())
	if !approved.IsZero() {
		text += fmt.Sprintf("  approvalDecision: {at: %s, by: alice@example.com}\n", approved.UTC().Format(time.RFC3339))
	}
	return text
}

// Operation returns a TalosOperation. body holds its kind and that kind's fields.
func Operation(name, cluster, id string, created, expires time.Time, body string) string {
	if strings.Trim(id, "0123456789e") == "" { // It could be read as a number.
		id = strconv.Quote(id)
	}
	return fmt.Sprintf(`apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosOperation
metadata:
  name: %s
spec:
  clusterRef:
    name: %s
    id: %s
  createdAt: %s
  expiresAt: %s
%s`, name, cluster, id, created.UTC().Format(time.RFC3339), expires.UTC().Format(time.RFC3339), body)
}

// NodeAction returns the body of a node operation.
func NodeAction(machine, uuid, action string) string {
	return fmt.Sprintf("  kind: node\n  node:\n    machineRef:\n      name: %s\n      uuid: %s\n    action: %s\n", machine, uuid, action)
}
