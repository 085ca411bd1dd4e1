// Package harness runs the real Kubernetes API server, controller manager and scheduler in tests,
// as Talos control planes do, with any etcd and the CAs of a Talos secrets bundle.
//
// The servers share one executable, which `make kube-servers` builds from the separate module
// test/kube/servers; [Servers] returns its path. A test uses [StartEtcd] or a simulated machine's
// etcd, then calls [StartAPIServer], [StartControllers] if needed, and [StartKubelet] for each node
// that runs pods. Everything stops when the test ends, and child processes exit even if the test
// process is killed.
//
// An [APIServer] can be killed, frozen and restarted to simulate machine failures.
package harness
