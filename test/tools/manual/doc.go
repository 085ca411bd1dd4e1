// Package manual checks the pages in docs against the source: their index, links, size, fields, limits and alerts.
package manual
