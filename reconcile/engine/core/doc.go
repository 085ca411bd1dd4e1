// Package core defines the input and the result of a decision, and pure views of that input.
package core
