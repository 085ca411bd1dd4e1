package talos

// Redacted returns the config's text with secrets hidden as in [Diff].
func (r *Rendered) Redacted() (string, error) {
	return (&masker{hidden: r.hidden}).text(r.Config, false)
}
