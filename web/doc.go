// Package web serves an agent's status page, JSON API, metrics, health checks and the webhook that
// triggers a Git poll. It makes no decisions and modifies nothing.
//
// [Listen] validates the access settings and binds the address, and [Server.Run] serves requests.
// [Server.Attach] supplies the agent later, so that the page can report progress while the agent
// waits for its state backend.
//
// Authorization is in access.go, token reloading in secretfile.go, the webhook in hook.go, status
// sources in status.go and stored.go, and metrics in metrics.go. The pages are in web/ui.
// See docs/monitoring.md for the operator's guide.
package web
