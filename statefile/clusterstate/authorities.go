package clusterstate

import "time"

// Authorities are the CAs that issue a cluster's certificates, by name: os, kubernetes, etcd and
// aggregator.
type Authorities map[string]Authority

// Authority describes a CA certificate.
type Authority struct {
	SHA256    string    `json:"sha256"`
	NotBefore time.Time `json:"notBefore"`
	NotAfter  time.Time `json:"notAfter"`
}

// SnapshotCAs are the fingerprints that the rotatable CAs had when a snapshot was taken. They are
// empty if a snapshot does not record them.
type SnapshotCAs struct {
	Talos      string `json:"os,omitempty"`
	Kubernetes string `json:"kubernetes,omitempty"`
	Etcd       string `json:"etcd,omitempty"`
}

// ForSnapshot returns the fingerprints to record with a new snapshot.
func (a Authorities) ForSnapshot() SnapshotCAs {
	return SnapshotCAs{Talos: a["os"].SHA256, Kubernetes: a["kubernetes"].SHA256, Etcd: a["etcd"].SHA256}
}
