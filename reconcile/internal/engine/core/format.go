package core

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"ichor.maesh.dev/talos"
)

// FormatDuration omits trailing zero units: 10m instead of 10m0s.
func FormatDuration(d time.Duration) string {
	text := d.String()
	if strings.HasSuffix(text, "m0s") {
		text = strings.TrimSuffix(text, "0s")
	}
	if strings.HasSuffix(text, "h0m") {
		text = strings.TrimSuffix(text, "0m")
	}
	return text
}

// PartitionOf returns the partition label in a disk content entry, or "", and whether it has data.
func PartitionOf(content string) (label string, holds bool) {
	if words := strings.Fields(content); len(words) > 1 && words[0] == "partition" {
		return words[1], len(words) > 2
	}
	return "", false
}

func Short(digest string) string {
	if len(digest) > 12 {
		return digest[:12]
	}
	return cmp.Or(digest, "unknown")
}

func YesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

// StartedFact formats a service's state and start time as a fact.
func StartedFact(services []talos.Service, id string) string {
	service, is := talos.ServiceNamed(services, id)
	if !is {
		return "not there"
	}
	return fmt.Sprintf("%s %s", service.State, service.Started.UTC().Format(time.RFC3339Nano))
}
