package core

// UnwitnessedSilence explains why a machine with [talos.Observation.Unwitnessed] does not count as off.
const UnwitnessedSilence = "nothing responds through the node proxy, so its silence proves nothing; " +
	"repair the proxy or, if every machine is off, add ?witness=HOST:PORT to the agent's --node-proxy"
