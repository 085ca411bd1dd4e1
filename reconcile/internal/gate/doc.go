// Package gate checks a mutating call, stores its intent and sends it once. calls.go declares every call.
package gate
