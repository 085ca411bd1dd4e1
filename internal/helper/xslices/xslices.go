// Package xslices has slice functions that the standard library lacks.
package xslices

import "slices"

// Filter returns the matching items in a new slice, or nil if there are none.
func Filter[T any](items []T, match func(T) bool) (found []T) {
	for _, item := range items {
		if match(item) {
			found = append(found, item)
		}
	}
	return found
}

// Find returns a pointer to the first matching item, or nil.
func Find[T any](items []T, match func(T) bool) *T {
	if n := slices.IndexFunc(items, match); n >= 0 {
		return &items[n]
	}
	return nil
}

// Map returns the result of convert for each item, or nil if there are none.
func Map[T, R any](items []T, convert func(T) R) (results []R) {
	results = slices.Grow(results, len(items))
	for _, item := range items {
		results = append(results, convert(item))
	}
	return results
}
