package model

import (
	"slices"

	"ichor.maesh.dev/talos"
)

// signsServingCertificate reports whether the kubelet asks the cluster's CA for its serving
// certificate. Otherwise it signs its own.
func (m *Machine) signsServingCertificate() bool {
	return m.Active.Has("rotate-server-certificates") || m.Active.Has("serverTLSBootstrap")
}

// LacksServingCertificate reports whether the kubelet waits for its request to be approved.
func (m *Machine) LacksServingCertificate() bool {
	return m.signsServingCertificate() && !slices.Contains(m.Active.kubernetesCAs, m.trust.servingIssuer)
}

// KubeletVerified reports whether Talos can read static pod statuses from the kubelet. It verifies
// a signed certificate against the issuing CA only.
func (m *Machine) KubeletVerified() bool {
	return !m.signsServingCertificate() || m.trust.servingIssuer == m.Active.kubernetesCAs[0]
}

// stepServingCertificate has the approver pod approve a pending request. A kubelet keeps its
// certificate until its machine drops the issuer.
func (m *Machine) stepServingCertificate() {
	c := m.Cluster
	if !m.Configured() {
		m.trust.servingIssuer = ""
	}
	if m.Stage != StageRunning || !m.LacksServingCertificate() || m.Partitioned || c.ApproverDown || !m.kubeletAuthenticated() {
		return
	}
	if c.find(func(server *Machine) bool { return server.Serves() && server.API.CAs[0] == c.pods.trusted }) != nil {
		m.trust.servingIssuer = c.pods.trusted
	}
}

// observeServingCertificate hides the pod statuses of a kubelet that Talos cannot verify. The
// client then reads the mirror pods, which needs the machine's API server.
func (m *Machine) observeServingCertificate(o *talos.Observation) {
	if !m.signsServingCertificate() {
		return
	}
	o.ServingCertificate = factOf(!m.LacksServingCertificate())
	if m.KubeletVerified() {
		return
	}
	for n := range o.StaticPods {
		pod := &o.StaticPods[n]
		if !m.Serves() {
			*pod = talos.StaticPod{Name: pod.Name, Revision: pod.Revision}
		}
		pod.Mirrored = true
	}
}
