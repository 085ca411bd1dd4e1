# This file is for your application deployment tool. Ichor skips it: see .ichorignore.
apiVersion: v1
kind: Namespace
metadata:
  name: dashboard
