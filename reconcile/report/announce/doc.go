// Package announce decides which notifications to send. It compares the problems of an assessment
// with those that were announced before, and does no I/O.
package announce
