// Package ui renders the web pages: fleet, cluster, node, backups, operations and history.
//
// A [Site] turns cluster statuses into HTML and changes nothing. The agent serves it read-only, without
// links to actions; the page of an action then shows the command to run. Package operator serves it for `ichor ui`, and adds
// the requests that plan, sign and submit, and those that read from machines (inspect.go).
//
// Each page has a view in a Go file and a template of the same name. actions.go lists the actions
// and when they apply. static/app.js refreshes pages in place and drives the dialogs.
package ui
