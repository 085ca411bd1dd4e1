apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosEtcdBackup
metadata:
  name: hourly
spec:
  clusterRef:
    name: prod
  schedule: "15 * * * *" # a quarter past each hour, in UTC
  destination:
    s3:
      endpoint: https://s3.example.com
      region: eu-1
      bucket: talos-backups
      prefix: prod
      credentials:
        file: s3.age
  retention:
    keepLast: 24
    keepDaily: 7
    keepWeekly: 4
  drill:
    schedule: "30 4 * * *" # test-restore the newest snapshot every night
