apiVersion: v2
name: ichor
description: GitOps agent for Talos Linux clusters
type: application
# The release workflow sets version and appVersion from the tag.
version: 0.0.0
kubeVersion: ">=1.27.0-0"
