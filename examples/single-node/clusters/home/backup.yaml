# With one control plane, these snapshots are the only other copy of etcd.
apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosEtcdBackup
metadata:
  name: hourly
spec:
  clusterRef:
    name: home
  # By default, snapshots are hourly, drills are daily, and 24 recent, 7 daily and 4 weekly snapshots are kept.
  destination:
    s3:
      endpoint: http://192.168.1.5:9000
      bucket: talos
      prefix: home
      addressing: path # for MinIO or a similar server at an IP address
      credentials:
        file: s3.age
