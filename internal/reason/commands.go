package reason

import (
	"regexp"
	"slices"
	"strings"
)

// clusterCommand matches a quoted command that acts on something in one cluster.
var clusterCommand = regexp.MustCompile(`'ichor (?:run-op|node|machine|etcd|cluster|operation (?:pause|resume|cancel)|backup now)(?: [^']*)?'`)

// wholeCluster matches the commands whose argument is the cluster, and that argument.
var wholeCluster = regexp.MustCompile(`^('ichor cluster (?:shutdown|rotate-ca|adopt))( \w)?`)

// readOnly matches the commands among those that sign nothing.
var readOnly = regexp.MustCompile(`^'ichor node (?:logs|describe) `)

// NamesOperation reports whether a text has a command that creates an operation.
func NamesOperation(text string) bool {
	return slices.ContainsFunc(clusterCommand.FindAllString(text, -1), func(command string) bool { return !readOnly.MatchString(command) })
}

// Complete makes the commands in a message work in any fleet: it adds --cluster, because clusters
// may have machines of the same name, and replaces MACHINE unless machine is "".
func Complete(message, cluster, machine string) string {
	if cluster == "" || !strings.Contains(message, "'ichor ") {
		return message
	}
	return clusterCommand.ReplaceAllStringFunc(message, func(command string) string {
		if machine != "" {
			command = strings.Replace(command, " MACHINE", " "+machine, 1)
		}
		if named := wholeCluster.FindStringSubmatch(command); named != nil && named[2] == "" {
			return named[1] + " " + cluster + command[len(named[1]):]
		} else if named != nil || strings.Contains(command, " --cluster ") {
			return command
		}
		return strings.TrimSuffix(command, "'") + " --cluster " + cluster + "'"
	})
}
