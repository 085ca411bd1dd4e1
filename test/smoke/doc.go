// Package smoke runs the parts of the quick start that need no machine, on every supported platform.
package smoke
