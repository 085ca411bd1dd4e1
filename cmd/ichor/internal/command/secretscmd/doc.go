// Package secretscmd has the commands that edit encrypted files and patches: secrets, manifests and migrate.
package secretscmd
