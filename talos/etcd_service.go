package talos

import "strings"

// Stopped reports whether the etcd service has ended. Talos starts it again only at the next boot
// or bootstrap.
func (e EtcdObservation) Stopped() bool { return e.Service == "Failed" || e.Service == "Finished" }

// CrashLooping reports whether etcd has exited and Talos is about to restart it.
func (e EtcdObservation) CrashLooping() bool {
	return e.Service == "Waiting" && strings.Contains(e.ServiceMessage, "going to restart")
}
