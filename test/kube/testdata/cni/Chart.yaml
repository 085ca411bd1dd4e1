# A stand-in with the names and settings by which Ichor recognizes Cilium.
apiVersion: v2
name: cni
version: 1.0.0
