// Package uicmd has the command ui.
package uicmd
