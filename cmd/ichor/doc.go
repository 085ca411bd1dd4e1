// Command ichor manages Talos Linux clusters from a Git repository.
//
// This package only starts the root command, and tests the program as a whole. The commands are in
// internal/command, and their workflows are in the other groups beside it.
package main
