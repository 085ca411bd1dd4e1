// Package operator is the server behind `ichor ui`. It serves the pages of package ui on loopback,
// and plans, signs and submits actions with package submit.
//
// access.go has the login and the checks on every request. source.go reads the state, and queue.go
// the operations that no agent has seen. A dialog first requests a review (review.go), which records
// the plan that was shown. Submitting it plans the action again (plan.go), and signs only if nothing
// has changed. inspect.go reads from machines, and download.go serves files.
package operator
