// Package objectstore stores objects in an S3 bucket or a directory.
//
// A [Store] is a flat set of small objects with conditional writes. [OpenS3] and [OpenFolder] open
// one, and [Probe] verifies that it enforces conditions. A [Bucket] or a [Directory] holds objects of
// any size, such as snapshots.
//
// The stores use three internal packages: awschain finds credentials, s3http limits responses and
// measures clock skew, and netfs detects network file systems.
package objectstore
