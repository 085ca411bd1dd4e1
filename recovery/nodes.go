package recovery

import "ichor.maesh.dev/talos"

// TalosNodes returns [Nodes] backed by the Talos API.
func TalosNodes(client *talos.Client) Nodes {
	return talos.MachinesOf(client, func(s *talos.Session) Session { return s })
}
