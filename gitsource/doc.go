// Package gitsource reads revisions from a Git branch and pushes new files to it.
//
// A [Source] keeps a bare clone with full history in a cache directory. [Source.Poll] looks up the
// branch tip and fetches only if it changed. Files are read directly from the object store, without
// a worktree. The last seen and last good revisions are recorded next to the clone, so they survive
// restarts, server outages and the replacement of a corrupt clone. Non-fast-forward updates are
// rejected unless explicitly allowed.
//
// A [Remote] adds files to a branch in a separate commit without touching any worktree, and retries
// after concurrent pushes. When opened from a checkout, it uses the user's git and credentials.
//
// Only one Source may use a cache directory at a time. Poll recovers from any failure once the
// cause is fixed, and rereads credentials and certificates every time.
package gitsource
