package plaintext_test

const configsCluster = `apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosCluster
metadata: {name: prod}
spec:
  id: 1f3a9c0d2b4e6f78
  endpoint: https://10.0.0.10:6443
  talosVersion: v1.13.6
  kubernetesVersion: v1.36.2
  controlPlane: {count: 1}
  secrets: {file: secrets.age}
  install: {disk: /dev/sda}
  patches:
    all:
    - file: patch.yaml
`

const configsMachine = `apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosMachine
metadata: {name: NAME}
spec:
  clusterRef: {name: prod}
  role: ROLE
  endpoint: NAME.example.com
  uuid: 4c4c4544-0039-3510-8052-b4c04f4e3732
`
