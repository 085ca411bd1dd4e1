// Package accesscmd has the commands that issue credentials: kubeconfig and talosconfig.
package accesscmd
