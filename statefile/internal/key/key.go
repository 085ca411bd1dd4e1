// Package key limits who can read a stored condition: the compiler lets only the packages below statefile import it.
package key

// Key permits a read. Its field keeps other packages from writing a literal of the type.
type Key struct{ _ struct{} }
