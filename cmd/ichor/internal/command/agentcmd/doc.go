// Package agentcmd has the commands agent and check.
package agentcmd
