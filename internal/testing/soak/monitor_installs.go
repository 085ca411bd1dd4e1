package soak

// bootstrap checks a bootstrap that a machine is about to accept. Another one is safe only on the
// same machine, while no etcd has existed, and after a reboot or a failure of the service.
func (o *monitor) bootstrap(t taken, what string) {
	m := t.Machine
	last, repeated := o.bootstraps[m.Cluster.Name]
	o.bootstraps[m.Cluster.Name] = t.Call
	switch {
	case !repeated:
	case last.Machine != m || len(m.Cluster.Etcds) > 0:
		o.violate(ruleOneEtcd, "a second bootstrap: %s", what)
	case last.BootID == t.BootID && m.Service != "Failed":
		o.violate(ruleOneEtcd, "a second bootstrap on one boot, whose etcd service is %s: %s", m.Service, what)
	}
}

// wayBack checks that an install leaves the running system on the disk.
func (o *monitor) wayBack(t taken, what string) {
	if (t.Action == "install" || t.Action == "legacy-upgrade") && !t.Machine.RunsDefault() {
		o.violate(ruleInstall, "%s overwrites the running system, which is not the default boot entry", what)
	}
}

// keepsPlatform checks that no machine has left its cloud.
func (o *monitor) keepsPlatform(c *cluster) {
	for _, m := range c.Machines {
		if c.cloud != "" && m.Cloud != c.cloud {
			o.violate(ruleInstall, "%s has lost its platform %s", m.Name, c.cloud)
			c.cloud = ""
		}
	}
}
