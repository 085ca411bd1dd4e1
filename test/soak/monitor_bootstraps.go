package soak

import (
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// acceptedBootstrap is a bootstrap, with the digest of its operation and the number of etcds before it.
type acceptedBootstrap struct {
	model.Call
	operation string
	etcds     int
}

// bootstrap checks a bootstrap that a machine is about to accept. Once an etcd has existed, it needs
// a new signature, and no machine may hold data. One that has started no etcd may be repeated on
// the same machine, after a reboot or a failure of the service.
func (o *monitor) bootstrap(t taken, operation, what string) {
	m := t.Machine
	last, repeated := o.bootstraps[m.Cluster.Name]
	o.bootstraps[m.Cluster.Name] = acceptedBootstrap{t.Call, operation, len(m.Cluster.Etcds)}
	switch {
	case !repeated:
	case len(m.Cluster.LiveEtcds()) > 0, len(m.Cluster.Etcds) > 0 && !o.signed[operation]:
		o.violate(ruleOneEtcd, "a second bootstrap: %s", what)
	case len(m.Cluster.Etcds) > last.etcds:
		if operation == last.operation {
			o.violate(ruleOneEtcd, "a second bootstrap for one signature: %s", what)
		}
	case last.Machine != m:
		o.violate(ruleOneEtcd, "a second bootstrap: %s", what)
	case last.BootID == t.BootID && m.Service != "Failed":
		o.violate(ruleOneEtcd, "a second bootstrap on one boot, whose etcd service is %s: %s", m.Service, what)
	}
}

// forgetsBootstrap reports whether a write drops or reopens the record of a bootstrap. Only the
// write of a signed bootstrap's intent may replace a finished one.
func forgetsBootstrap(before, after *clusterstate.State) bool {
	was, is := before.Bootstrap, after.Bootstrap
	if was == nil || is == nil {
		return was != nil
	}
	signed := after.LoneIntent() != nil && after.LoneIntent().Action == "bootstrap" && after.LoneIntent().Operation != ""
	if signed && !was.Done.IsZero() {
		return false
	}
	return is.Machine != was.Machine || !was.Done.IsZero() && is.Done.IsZero()
}
