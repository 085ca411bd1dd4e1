// Package root assembles the commands of all families, and has their help and 'ichor config'.
package root
