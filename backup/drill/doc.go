// Package drill tests a snapshot by restoring it into a data directory with etcd's restore code and
// counting the keys.
//
// The database is opened in a child process of the same executable (see [RunIfChild]), so a corrupt
// page only crashes the child and fails the drill. The child memory-maps the file and holds a
// bounded set of key hashes, so its memory use does not grow with the snapshot.
package drill
