version: 2
updates:
- package-ecosystem: gomod
  directories: [/, /deploy/packager, /test/kube/servers]
  schedule:
    interval: weekly
  commit-message:
    prefix: deps
  groups:
    # The first matching group applies. These modules are released together, or can change rendered configs.
    kubernetes:
      patterns: [k8s.io/*, sigs.k8s.io/*]
    talos:
      patterns: [github.com/siderolabs/*, github.com/cosi-project/*]
    etcd:
      patterns: [go.etcd.io/*]
    other:
      patterns: ["*"]
      update-types: [minor, patch]
- package-ecosystem: github-actions
  directory: /
  schedule:
    interval: weekly
  commit-message:
    prefix: deps
  groups:
    actions:
      patterns: ["*"]
