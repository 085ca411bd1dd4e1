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
