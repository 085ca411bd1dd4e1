package model

import (
	"strings"

	"ichor.maesh.dev/talos/render"
)

// Harm returns the setting or image by which a config breaks a machine that runs it, or "".
func (c *Cluster) Harm(config *Config) string {
	if config == nil {
		return ""
	}
	for _, key := range []string{SettingLocksOut, SettingStopsBoot, FlagStopsAPIServer, FlagStopsKubelet, FlagStopsEtcd} {
		if config.Has(key) {
			return key
		}
	}
	if config.hasRemovedFlag() {
		return FlagRemovedIn136
	}
	for _, component := range []render.Component{render.APIServer, render.ControllerManager, render.Scheduler, render.Kubelet} {
		if image := config.Images.Of(component); c.imageFault(image) == ImageNeverReady {
			return image
		}
	}
	return ""
}

// Harmed reports whether the active config breaks the machine.
func (m *Machine) Harmed() bool {
	return m.Cluster.Harm(m.Active) != "" || m.StopsBootWith != "" && m.Active.Has(m.StopsBootWith) || m.Active.Has(deadKMSHost)
}

// RunsBrokenImage reports whether the installed Talos never becomes ready.
func (m *Machine) RunsBrokenImage() bool { return m.Cluster.imageFault(m.Image) == ImageNeverReady }

func (c *Config) hasRemovedFlag() bool {
	return strings.Contains(c.Images.APIServer, ":v1.36.") && c.Has(FlagRemovedIn136)
}
