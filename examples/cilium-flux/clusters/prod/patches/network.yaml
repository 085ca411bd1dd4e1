# A static address for each machine. The interface and the gateway are in spec.values.
apiVersion: v1alpha1
kind: LinkConfig
name: ${{ values.link }}
addresses:
- address: ${{ machine.host }}/24
routes:
- gateway: ${{ values.gateway }}
---
apiVersion: v1alpha1
kind: ResolverConfig
nameservers:
- address: ${{ values.gateway }}
