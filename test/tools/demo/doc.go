// Command demo runs an agent against simulated Talos machines, with the commands that a person would use.
// `make demo` tells a short story, and `make tour` covers more features in more detail. Each part is checked
// on the machines. It exits with code 0, or names the part that failed.
package main
