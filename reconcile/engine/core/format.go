package core

import (
	"cmp"
	"fmt"
	"time"

	"ichor.maesh.dev/talos"
)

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
