// Package revision makes an etcd snapshot safe to restore while clients keep running.
//
// A restore moves the etcd revision backwards. Watchers such as kubelets, kube-proxy and
// controllers then wait for a future revision, and their caches go stale without an error. To
// prevent that, the snapshot's revision is raised above any that a client can have seen and is
// marked compacted, which fails old watches and makes clients list again. This is the equivalent of
// `etcdutl snapshot restore --bump-revision --mark-compacted`, applied to the snapshot because
// Talos does not do it.
//
// A snapshot also records etcd's alarms. They are cleared, because the restored etcd would refuse writes.
//
// The database is opened in a child process of the same executable; see [RunIfChild]. The input
// snapshot is never modified.
package revision
