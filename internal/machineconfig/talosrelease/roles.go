package talosrelease

import "golang.org/x/mod/semver"

// TimeCheck is the gRPC method that has a machine query a time server.
const TimeCheck = "/time.TimeService/TimeCheck"

// DeniesReader reports whether a Talos version has taken a gRPC method away from the role os:reader.
func DeniesReader(version, method string) bool {
	since, listed := find(version).deniedToReaders[method]
	return listed && semver.Compare(version, since) >= 0
}
