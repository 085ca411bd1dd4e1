// Package schema defines and decodes the kinds in a fleet repository.
//
// [Load] reads every YAML file under a repository's roots into a [Fleet]. Decoding is strict: an
// unknown, duplicate, missing, mistyped or invalid field is a [Problem] with its file, line and
// column, and a suggestion if a similar name exists. Invalid objects are excluded from the fleet
// and listed in [Fleet.Broken], so that they are not treated as deleted. Package validate handles
// checks across documents, such as unique names, references and forbidden changes.
//
// Repository content is untrusted, so its size, nesting and alias expansion are limited (see
// limits.go), and exceeding a limit is a Problem. [Fleet.ReadRef] never leaves the repository or
// follows a symlink.
//
// Each problem is attributed to a cluster so that it does not block others: by clusterRef, or else
// by the nearest TalosCluster up the directory tree. A problem without a cluster blocks all
// clusters.
//
// [JSONSchema] exports the same rules for editors. Both use the struct tags in types.go: a field
// without omitempty is required, "is" sets the format of a value, and "keys" that of a mapping's
// keys (see formats.go).
//
// See docs/fields.md for the reference of each kind.
package schema
