// Package cli has what all commands share: the [App], output, prompts, exit codes, common flags and
// the ICHOR_* variables.
package cli
