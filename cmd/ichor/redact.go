package main

// These commands print what nodes report. Observations are not redacted, so their clean overrides
// that of the terminal and also removes secrets.

func (r *recoveryReport) clean(text string) string { return r.source.Scrubber.Text(text) }

func (r *runOpRun) clean(text string) string { return r.scrubber.Text(text) }
