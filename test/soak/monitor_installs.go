package soak

// wayBack checks that an install leaves the running system on the disk.
func (o *monitor) wayBack(t taken, what string) {
	if (t.Action == "install" || t.Action == "legacy-upgrade") && !t.Machine.InstallKeepsRunning(t.Note) {
		o.violate(ruleInstall, "%s overwrites the running system, which is not the default boot entry", what)
	}
}

// blindReboot checks that only an operation restarts a machine whose default boot entry is broken.
func (o *monitor) blindReboot(t taken, operation, what string) {
	restarts := t.Action == "reboot" || t.Action == "reset"
	if restarts && operation == "" && !t.restore && t.Machine.RebootIsBlind() {
		o.violate(ruleInstall, "%s selects a broken system", what)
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
