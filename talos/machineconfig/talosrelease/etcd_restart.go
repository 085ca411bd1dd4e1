package talosrelease

// LiveEtcd is the first release that restarts etcd when its settings or its trusted CAs change.
// Earlier ones read them only at boot.
const LiveEtcd = "v1.15"
