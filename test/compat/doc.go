// Package compat checks that the working tree keeps the commands and names of the newest release. See README.md.
package compat
