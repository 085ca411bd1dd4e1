package talos

// Redacted returns the config's text with secrets hidden as in [Diff].
func (r *Rendered) Redacted() (string, error) {
	return newMasker().fromGit(r)
}
