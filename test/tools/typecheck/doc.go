// Package typecheck tests the web UI's script against its JSDoc types. It has no code of its own.
package typecheck
