apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosEtcdBackup
metadata:
  name: hourly
spec:
  clusterRef:
    name: prod
  destination:
    s3:
      endpoint: https://s3.example.com
      region: eu-1
      bucket: talos-backups
      prefix: prod # must be unique per backup
      ca:
        file: ../../ca.crt
      # Without credentials, the agent uses its own.
