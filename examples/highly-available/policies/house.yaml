# Custom rules. `ichor policy test policies` runs their test cases from house_test.yaml.
apiVersion: ichor.maesh.dev/v1alpha1
kind: Policy
metadata:
  name: house
spec:
  rules:
  - name: production-is-highly-available
    scope: cluster
    field: spec.controlPlane.count
    when: self.metadata.?labels.tier.orValue('') == 'production'
    expr: self.spec.controlPlane.count >= 3
    message: self.metadata.name + ' is a production cluster and needs three control planes'
