// Package key limits who can read a message's text: the compiler lets only the packages below problem import it.
package key

// Key permits a read. Its field keeps other packages from writing a literal of the type.
type Key struct{ _ struct{} }
