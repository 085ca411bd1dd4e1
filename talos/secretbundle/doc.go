// Package secretbundle holds a cluster's Talos secrets: it loads and generates a [Bundle], issues
// short-lived client certificates from it, and follows the rotation of a CA.
package secretbundle
