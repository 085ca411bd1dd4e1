// Package architecture tests the layout that docs/dev/architecture.md describes: packages import only
// lower layers, a package with one user lives beside it, and no two packages' tests take the same
// loopback address. It has no code of its own.
package architecture
