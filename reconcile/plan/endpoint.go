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

// noteEtcdRestart says what the restart of the only etcd member does to the API.
func (c *clusterPlan) noteEtcdRestart(in core.Input, f forecast.Forecast) {
	if in.Cluster.Object.Spec.ControlPlane.Count != 1 {
		return
	}
	for _, step := range f.Steps {
		if a := step.Action; a != nil && step.Refused == "" && a.Kind == core.ActTry && in.Seen[a.Machine].Config.RestartsEtcd {
			c.note("%s has the only etcd member, so the Kubernetes API is down for some seconds while it restarts", a.Machine)
			return
		}
	}
}

// noteVIPAlarm warns that restarts of etcd during an alarm take the virtual IP away. A plan may not see
// the alarm, but a new quota suggests one.
func (c *clusterPlan) noteVIPAlarm(in core.Input, f forecast.Forecast, host string) {
	for _, m := range in.Cluster.Machines {
		seen := in.Seen[m.Metadata.Name]
		stopsEtcd := seen.Config.NeedsReboot || seen.Config.RestartsEtcd || slices.ContainsFunc(f.Steps, func(s forecast.Step) bool {
			return s.Machine == m.Metadata.Name && s.Action != nil && s.Refused == "" && s.Action.Kind == core.ActReboot
		})
		if stopsEtcd && virtualip.MayHold(seen, host) && (len(seen.Etcd.Alarms) > 0 || strings.Contains(seen.Config.Diff, "quota-backend-bytes")) {
			c.note("if etcd has an alarm, %s", virtualip.AlarmWarning(host))
			return
		}
	}
}
