// Package plural formats counts for messages.
package plural

import "fmt"

// Of returns n followed by one if n is 1, and by many otherwise.
func Of(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}
