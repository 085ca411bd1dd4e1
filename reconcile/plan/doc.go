// Package plan predicts what the agent would do if a change were merged.
//
// It has no decision logic of its own. It builds the agent's input from the base revision or from
// live observations, runs the agent's decisions to completion with [forecast.Foretell], and
// describes the result. [Of] returns a [Report], which can be written as text, Markdown or JSON.
// The JSON form is stable and documented in docs/output.md.
//
// A Report contains no secrets or control characters.
package plan
