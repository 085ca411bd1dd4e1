package fleettest

// Approver is a manifest for the simulator that approves kubelet serving certificates. It has the
// permission by which Ichor finds an approver, and no working image.
const Approver = `apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: serving-cert-approver}
rules:
- apiGroups: [certificates.k8s.io]
  resources: [signers]
  resourceNames: [kubernetes.io/kubelet-serving]
  verbs: [approve]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: serving-cert-approver}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: serving-cert-approver}
subjects: [{kind: ServiceAccount, name: approver, namespace: kube-system}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: serving-cert-approver, namespace: kube-system}
spec:
  selector: {matchLabels: {app: approver}}
  template:
    metadata: {labels: {app: approver}}
    spec:
      serviceAccountName: approver
      containers: [{name: approver, image: example.com/approver}]
`
