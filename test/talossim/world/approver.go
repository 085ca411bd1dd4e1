package world

// Approver is the pod that approves a cluster's kubelet serving certificates.
type Approver struct {
	// Template identifies the pod template that it was started from.
	Template string
	// Trusts is the only CA that it trusts, in PEM. It is empty if there is no approver.
	Trusts string
}

// SetApprover records a cluster's approver.
func (k *Kubernetes) SetApprover(clusterID string, a Approver) { k.approvers.Store(clusterID, a) }

// Approver returns a cluster's approver, or the zero value.
func (k *Kubernetes) Approver(clusterID string) Approver {
	stored, _ := k.approvers.Load(clusterID)
	a, _ := stored.(Approver)
	return a
}
