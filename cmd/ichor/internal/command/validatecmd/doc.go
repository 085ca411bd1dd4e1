// Package validatecmd has the commands that check a fleet's files: validate, plan, render, policy and schema.
package validatecmd
