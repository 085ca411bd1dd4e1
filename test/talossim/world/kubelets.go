package world

import (
	"errors"
	"net/netip"
)

// KubeletPort returns what a connection from an address meets at a kubelet, or nil if it is served.
type KubeletPort func(from netip.Addr) error

// SetKubelet records the kubelet that has registered a Node.
func (k *Kubernetes) SetKubelet(clusterID, node string, port KubeletPort) {
	k.kubelets.Store([2]string{clusterID, node}, port)
}

// DialKubelet connects an API server to a Node's kubelet.
func (k *Kubernetes) DialKubelet(clusterID, node string, from netip.Addr) error {
	port, known := k.kubelets.Load([2]string{clusterID, node})
	if !known {
		return errors.New("no route to host")
	}
	return port.(KubeletPort)(from)
}
