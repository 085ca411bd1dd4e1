// Package s3http works on the HTTP requests of an S3 client. It names their operations, limits the
// size of responses, and measures the clock skew between this machine and the server.
package s3http
