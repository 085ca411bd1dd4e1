// Package statuscmd has the commands that report from the state: status, history, audit and state.
package statuscmd
