// Package compat checks that the working tree is compatible with every release. See README.md.
package compat
