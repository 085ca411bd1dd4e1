package plan

import (
	"net/url"
	"slices"
	"strings"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/virtualip"
	"ichor.maesh.dev/reconcile/forecast"
	"ichor.maesh.dev/talos/render"
)

// noteEndpoint says what reboots and restarts of API servers do to the cluster endpoint.
func (c *clusterPlan) noteEndpoint(in core.Input, f forecast.Forecast) {
	endpoint, err := url.Parse(in.Cluster.Endpoint())
	if err != nil {
		return
	}
	host := endpoint.Hostname()
	c.noteVIPAlarm(in, f, host)
	var candidates []string
	for name, seen := range in.Seen {
		if virtualip.MayHold(seen, host) {
			candidates = append(candidates, name)
		}
	}
	for _, step := range f.Steps {
		a := step.Action
		if a == nil || step.Refused != "" {
			continue
		}
		restarts := a.Kind == core.ActTry && in.Seen[a.Machine].Config.RestartsAPIServer ||
			a.Kind == core.ActSetImage && (a.Component == render.APIServer || a.Component == render.Scheduler || a.Scheduler != "")
		switch holds := slices.Contains(candidates, a.Machine); {
		case !restarts:
		case holds && len(candidates) > 1:
			c.note("the holder of the virtual IP %s goes last; its kubelet restarts first, which moves the address to another control plane", host)
			return
		case holds || in.Cluster.Machine(a.Machine).Spec.Host() == host:
			c.note("only %s serves the cluster's endpoint, which is down for about a minute if its API server restarts", a.Machine)
			return
		}
	}
}

// noteVIPAlarm warns that reboots during an etcd alarm take the virtual IP away. A plan may not see
// the alarm, but a new quota suggests one.
func (c *clusterPlan) noteVIPAlarm(in core.Input, f forecast.Forecast, host string) {
	for _, m := range in.Cluster.Machines {
		seen := in.Seen[m.Metadata.Name]
		reboots := seen.Config.NeedsReboot || slices.ContainsFunc(f.Steps, func(s forecast.Step) bool {
			return s.Machine == m.Metadata.Name && s.Action != nil && s.Refused == "" && s.Action.Kind == core.ActReboot
		})
		if reboots && virtualip.MayHold(seen, host) && (len(seen.Etcd.Alarms) > 0 || strings.Contains(seen.Config.Diff, "quota-backend-bytes")) {
			c.note("if etcd has an alarm, %s", virtualip.AlarmWarning(host))
			return
		}
	}
}
