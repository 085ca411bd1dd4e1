# The second disk of each worker, mounted at /var/mnt/data.
apiVersion: v1alpha1
kind: UserVolumeConfig
name: data
provisioning:
  diskSelector:
    match: "!system_disk"
  minSize: 10GiB
