# The control planes share this address; one of them holds it at a time.
apiVersion: v1alpha1
kind: Layer2VIPConfig
name: 10.0.0.10
link: enp1s0
