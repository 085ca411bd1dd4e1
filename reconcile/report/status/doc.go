// Package status turns a stored state into the status that commands and the web API show.
package status
