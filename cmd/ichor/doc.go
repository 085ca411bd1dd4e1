// Command ichor manages Talos Linux clusters from a Git repository.
//
// Commands parse flags, prompt and print. Their workflows are in the packages under
// cmd/ichor/internal. See terminal.go for output, exit.go for exit codes and environment.go for the
// ICHOR_* variables.
package main
