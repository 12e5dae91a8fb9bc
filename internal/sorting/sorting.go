// Package sorting sorts slices without adding code to the binary for each element type.
//
// slices.SortFunc adds about 25 kB for each type that it sorts, and Gregor sorts dozens of types. The functions here
// share one implementation, which is slower and allocates. Use package slices on the produce and fetch paths, and for
// slices of pointers, which all share the same code anyway.
package sorting

import "sort"

// Sort is like slices.SortFunc.
func Sort[T any](list []T, compare func(a, b T) int) {
	sort.Slice(list, func(i, j int) bool { return compare(list[i], list[j]) < 0 })
}

// Stable is like slices.SortStableFunc.
func Stable[T any](list []T, compare func(a, b T) int) {
	sort.SliceStable(list, func(i, j int) bool { return compare(list[i], list[j]) < 0 })
}
