// Package applycmd has the command apply, which runs the agent in the foreground.
package applycmd
