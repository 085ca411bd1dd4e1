// Package xslices has slice functions that the standard library lacks.
package xslices

import "slices"

// AppendNew appends the items that the list does not have yet.
func AppendNew[T comparable](list []T, items ...T) []T {
	for _, item := range items {
		if !slices.Contains(list, item) {
			list = append(list, item)
		}
	}
	return list
}

// Count returns the number of matching items.
func Count[T any](items []T, match func(T) bool) (count int) {
	for _, item := range items {
		if match(item) {
			count++
		}
	}
	return count
}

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

// First returns the first matching item, or the zero value.
func First[T any](items []T, match func(T) bool) (first T) {
	if n := slices.IndexFunc(items, match); n >= 0 {
		return items[n]
	}
	return first
}

// Map returns the result of convert for each item, or nil if there are none.
func Map[T, R any](items []T, convert func(T) R) (results []R) {
	results = slices.Grow(results, len(items))
	for _, item := range items {
		results = append(results, convert(item))
	}
	return results
}

// Without returns the items that are not unwanted in a new slice, or nil if there are none.
func Without[T comparable](items, unwanted []T) []T {
	return Filter(items, func(item T) bool { return !slices.Contains(unwanted, item) })
}
