package workload

// ExpiringHolder replaces the holder of a lease that is to expire. No process has this identity.
const ExpiringHolder = "ichor.maesh.dev/handover"
