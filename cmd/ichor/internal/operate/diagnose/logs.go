package diagnose

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/bytesize"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/health"
)

// The bounds of a log, and of one that is followed.
const (
	logLimit      int64 = 16 << 20
	followLimit   int64 = 1 << 30
	followTimeout       = 12 * time.Hour
)

// LogOptions select a log.
type LogOptions struct {
	// Name is a service, a container, NAMESPACE/POD:CONTAINER or "kernel". If it is empty, the log
	// of the failing component is selected.
	Name string
	// Tail is the number of existing lines; all if it is negative.
	Tail int
	// Previous prefers a container that has exited to one that runs.
	Follow, Previous bool
}

// Logs calls line for each line of a log, and note for remarks about it.
func (n *Node) Logs(ctx context.Context, o LogOptions, line, note func(string)) error {
	seen := n.observe(ctx)
	if err := n.cluster.hideUnknown(n.machine, seen); err != nil {
		note("the log may have values of removed encrypted patches: " + err.Error())
	}
	if o.Name == "" {
		why, log := "no component of "+n.target.Name+" is failing", health.Log{Name: talos.KernelLog}
		if problems := health.Check(seen); len(problems) > 0 {
			why, log = problems[0].Message, health.LogOf(seen, problems[0])
		}
		o.Name, o.Previous = log.Name, o.Previous || log.Exited
		note(n.cluster.Scrubber.Text(fmt.Sprintf("%s; showing the %s log", why, o.Name)))
	}
	request, err := n.findLog(ctx, o, note)
	timeout := readTimeout
	if request.Tail, request.Follow, request.Limit = o.Tail, o.Follow, logLimit; o.Follow {
		timeout, request.Limit = followTimeout, followLimit
	}
	if err == nil {
		bounded, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		err = n.session.Log(bounded, request, line)
	}
	switch {
	case o.Follow && ctx.Err() != nil:
		return nil
	case n.notInMaintenance(err):
		return failure.New(fmt.Errorf("%s is in maintenance mode, where Talos serves logs only from v1.13 on", n.target.Name),
			"read its console, or run "+n.command("describe"))
	case errors.Is(err, talos.ErrStreamLimit):
		return failure.New(fmt.Errorf("stopped after %s of the log", bytesize.Text(request.Limit)), "use a smaller --tail")
	}
	return n.cluster.Scrubber.Error(err)
}

// LogNames returns the names that Logs accepts, as far as they can be read.
func (n *Node) LogNames(ctx context.Context) []string {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	names, _ := n.session.ServiceLogs(ctx)
	slices.Sort(names)
	containers, _ := n.session.Containers(ctx)
	pods := xslices.Map(containers, func(c talos.Container) string { return c.Pod + ":" + c.Name })
	slices.Sort(pods)
	names = slices.Concat([]string{talos.KernelLog}, names, slices.Compact(pods))
	for k, name := range names {
		names[k] = n.cluster.Scrubber.Text(name)
	}
	return names
}

func (n *Node) findLog(ctx context.Context, o LogOptions, note func(string)) (talos.LogRequest, error) {
	if o.Name == talos.KernelLog || o.Name == "dmesg" {
		return talos.LogRequest{Service: talos.KernelLog}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	names, err := n.session.ServiceLogs(ctx)
	if err != nil || slices.Contains(names, o.Name) {
		return talos.LogRequest{Service: o.Name}, err
	}
	services, _ := n.session.Services(ctx) // It only improves the error.
	if service, listed := talos.ServiceNamed(services, o.Name); listed {
		return talos.LogRequest{}, failure.New(fmt.Errorf("%s has no log on %s, because it has not started (%s: %s)", o.Name, n.target.Name, service.State, service.Message),
			"run "+n.command("logs", talos.KernelLog))
	}
	containers, listErr := n.session.Containers(ctx)
	container, err := selectContainer(containers, o.Name, o.Previous)
	switch {
	case err != nil:
		return talos.LogRequest{}, err
	case container.ID != "":
		if container.Exited {
			note("this container has exited")
		} else if o.Previous {
			note("no earlier container exists; showing the one that runs")
		}
		return talos.LogRequest{Container: container.ID}, nil
	case listErr != nil && !n.session.Maintenance():
		note(listErr.Error())
	}
	for _, c := range containers {
		names = append(names, c.Name)
	}
	names = append(names, talos.KernelLog)
	slices.Sort(names)
	return talos.LogRequest{}, failure.New(fmt.Errorf("%s has no log named %s", n.target.Name, o.Name),
		n.cluster.Scrubber.Text("use one of: "+plural.List(slices.Compact(names), 100)))
}

// selectContainer returns the zero value if no container has the name.
func selectContainer(all []talos.Container, name string, previous bool) (talos.Container, error) {
	matches := talos.StaticPodContainers(all, name)
	if len(matches) == 0 {
		matches = slices.DeleteFunc(slices.Clone(all), func(c talos.Container) bool { return c.Name != name && c.Pod+":"+c.Name != name })
	}
	var found talos.Container
	var pods []string
	for _, c := range matches {
		if full := c.Pod + ":" + c.Name; !slices.Contains(pods, full) {
			pods = append(pods, full)
		}
		if found.ID == "" || c.Exited == previous {
			found = c
		}
	}
	if len(pods) > 1 {
		return talos.Container{}, failure.New(fmt.Errorf("several pods have a container named %s", name), "use one of: "+strings.Join(pods, ", "))
	}
	return found, nil
}
