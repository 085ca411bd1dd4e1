// Package gate checks a mutating call, stores its intent and sends it once. See CallSpecs.
package gate
