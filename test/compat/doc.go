// Package compat has the stored data of each release, and tests the manual's Go example. See README.md.
package compat
