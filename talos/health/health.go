// Package health defines when a machine is healthy. Status, rollouts, operations and restores
// all use this definition.
//
// A machine is healthy when Check has found no problem, and Instance has not changed, for
// QuietPeriod. Talos's own ready flag is not enough: it passes while no static pod is listed, it
// describes the old pods for a while after a change, and the API server has no readiness probe.
package health

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/talos"
)

// QuietPeriod spans two of Talos's 15-second refreshes of static pod status.
const QuietPeriod = 30 * time.Second

// Components that callers ask about.
const (
	APIServer = "kube-apiserver"
	Etcd      = "etcd"
	Kubelet   = "kubelet"
	Boot      = "boot"
	Node      = "nodeReady"
	// Unknown is the only problem of a machine that has refused a read.
	Unknown = "unknown"
)

// crashLoopRestarts separates a crash loop from a start that failed on a port still in use.
const crashLoopRestarts = 3

// Problem is a component that is not ready.
type Problem struct {
	Component string
	// Revision identifies the component's own config, where it has one.
	Revision string
	Message  string
	// CrashLoop reports that the component keeps exiting with its current config.
	CrashLoop bool
}

// Key identifies the problem across observations. It changes when the component is reconfigured.
func (p Problem) Key() string {
	if p.Revision == "" {
		return p.Component
	}
	return p.Component + "@" + p.Revision
}

// Problems lists causes before their consequences.
type Problems []Problem

// Has reports whether the component has a problem.
func (ps Problems) Has(component string) bool {
	return slices.ContainsFunc(ps, func(p Problem) bool { return p.Component == component })
}

// String describes the first few problems.
func (ps Problems) String() string {
	const most = 3
	messages := xslices.Map(ps[:min(len(ps), most)], func(p Problem) string { return p.Message })
	return strings.Join(messages, "; ")
}

// Check returns the components that are not ready, or do not run the active config yet.
func Check(o talos.Observation) Problems {
	switch o.Mode {
	case talos.ModeUnknown:
		return Problems{{Component: "apid", Message: "the Talos API does not respond"}}
	case talos.ModeMaintenance:
		return Problems{{Component: Boot, Message: "the machine is in maintenance mode"}}
	}
	if o.Refused != "" {
		return Problems{{Component: Unknown, Message: "its health is unknown, because " + o.Refused}}
	}
	var problems Problems
	if o.Stage != "running" {
		problems = Problems{{Component: Boot, Message: describeStage(o)}}
	}
	problems = slices.Concat(checkServices(o), problems, checkStaticPods(o), checkDefinitions(o))
	if !o.Ready {
		for _, unmet := range o.Unmet {
			name, _, _ := strings.Cut(unmet, ":")
			problems = append(problems, Problem{Component: name, Message: unmet})
		}
	}
	if o.Stage == "running" && !o.Ready && len(o.Unmet) == 0 {
		problems = append(problems, Problem{Component: "talos", Message: "Talos reports that it is not ready"})
	}
	if o.NodeReady == fact.No && !problems.Has(Node) {
		problems = append(problems, Problem{Component: Node, Message: "its Kubernetes Node is not Ready"})
	}
	return problems
}

// describeStage describes a machine that is not running. Talos ends a boot only when every service is
// up or has finished, so it names those that checkServices does not, such as an extension's.
func describeStage(o talos.Observation) string {
	const most = 3
	stage := "the machine is " + cmp.Or(o.Stage, "in an unknown stage")
	if o.Stage != "booting" {
		return stage
	}
	var awaited []string
	for _, service := range o.Services {
		if service.ID == Etcd || service.ID == Kubelet {
			continue
		}
		if isUp(service) || service.State == "Finished" || service.State == "Skipped" {
			continue
		}
		awaited = append(awaited, fmt.Sprintf("%s (%s)", service.ID, cmp.Or(service.Message, service.State)))
	}
	if len(awaited) == 0 {
		return stage
	}
	return stage + ", and waits for " + plural.List(awaited, most)
}

func isUp(service talos.Service) bool {
	return service.State == "Running" && service.Healthy != fact.No
}

// checkServices checks etcd and the kubelet. Talos's ready flag covers a service that is missing.
func checkServices(o talos.Observation) (problems Problems) {
	for _, id := range []string{Etcd, Kubelet} {
		service, listed := talos.ServiceNamed(o.Services, id)
		if !listed || isUp(service) {
			continue
		}
		problem := Problem{Component: id, Message: id + " is not healthy"}
		if service.State != "Running" {
			problem.Message = fmt.Sprintf("%s is not running (%s)", id, service.State)
		}
		if id == Kubelet {
			problem.Revision = kubeletRevision(o)
		}
		problems = append(problems, problem)
	}
	return problems
}

func kubeletRevision(o talos.Observation) string {
	if o.Active == nil || o.Active.K8sKubeletConfig() == nil {
		return ""
	}
	kubelet := o.Active.K8sKubeletConfig()
	settings, err := json.Marshal([]any{kubelet, kubelet.ExtraArgs(), kubelet.ExtraConfig()})
	if err != nil {
		return o.ActiveDigest
	}
	return fmt.Sprintf("%.4x", sha256.Sum256(settings))
}

func checkStaticPods(o talos.Observation) (problems Problems) {
	for _, pod := range o.StaticPods {
		problem := Problem{Component: pod.Name, Revision: pod.Revision}
		switch {
		case pod.Waiting != "":
			problem.Message = fmt.Sprintf("%s is not running (%s)", pod.Name, pod.Waiting)
			problem.CrashLoop = pod.Current && pod.Restarts >= crashLoopRestarts && pod.Waiting == "CrashLoopBackOff"
		case pod.Started.IsZero():
			problem.Message = pod.Name + " has not started"
		case !pod.Current:
			problem.Message = pod.Name + " has not restarted with the current config"
		case !pod.Ready:
			problem.Message = pod.Name + " is not ready"
		case pod.Name == APIServer && o.APIServer.Ready != fact.Yes && !o.APIServer.Blocked:
			problem.Message = fmt.Sprintf("%s fails /readyz (%s)", pod.Name, o.APIServer.Detail)
		default:
			continue
		}
		problems = append(problems, problem)
	}
	return problems
}

// checkDefinitions finds settings that Talos accepted but could not use. The component still runs,
// so the problem is not filed under its name.
func checkDefinitions(o talos.Observation) (problems Problems) {
	add := func(name string) {
		problems = append(problems, Problem{Component: name + "/definition", Message: "Talos has not applied the settings of " + name})
	}
	if o.EtcdOutdated {
		add(Etcd)
		problems[0].Revision = o.ActiveDigest // A config that Talos cannot use either is no repair.
	}
	if o.KubeletOutdated {
		add(Kubelet)
	}
	for _, pod := range o.StaticPods {
		if pod.Outdated {
			add(pod.Name)
		}
	}
	return problems
}

// LastStart returns the latest start of a checked component, by the machine's clock.
func LastStart(o talos.Observation) (last time.Time) {
	for _, service := range o.Services {
		if (service.ID == Etcd || service.ID == Kubelet) && service.Started.After(last) {
			last = service.Started
		}
	}
	for _, pod := range o.StaticPods {
		if pod.Started.After(last) {
			last = pod.Started
		}
	}
	return last
}

// Instance changes when the machine reboots, its config changes or a component restarts. It
// reveals a crash that falls between two observations.
func Instance(o talos.Observation) string {
	return fmt.Sprintf("%.6x", sha256.Sum256(fmt.Append(nil, o.BootID, o.ActiveDigest, LastStart(o).UnixNano())))
}
