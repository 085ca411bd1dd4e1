package importer

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"

	"ichor.maesh.dev/internal/helper/failure"
)

// Format is a kind of file that users bring to an import.
type Format struct {
	// Command is the subcommand of `ichor import` that reads it, or "".
	Command string
	what    string
	// way is the way in. FILE and DIR stand for the file and its directory.
	way string
	// marks must all match. They are not parsed as YAML, because templates are not.
	marks []string
}

const (
	fromNodes   = "ichor import cluster --talosconfig ~/.talos/config --out fleet"
	fromConfigs = " into the directory rendered, then run 'ichor import configs rendered --out fleet'; for a running cluster, run '" + fromNodes + "'"
)

// formats are tried in order.
var formats = []*Format{
	{"topf", "a topf configuration", "run 'ichor import topf FILE --talosconfig ~/.talos/config --out fleet', or '" + fromNodes + "' to ignore its patch files",
		[]string{`^"?clusterEndpoint"?:`}},
	{"", "a talstomize configuration", "write the output of 'talstomize build'" + fromConfigs, []string{`^kind: *"?Talstomize\b`}},
	{"talhelper", "a talhelper configuration", "run 'ichor import talhelper FILE --out fleet'", []string{`^"?clusterName"?:`, `^"?endpoint"?:`}},
	{"", "an Omni cluster template, which has neither the cluster's secrets nor its machine configs",
		"with an os:admin talosconfig, run '" + fromNodes + "'; Omni does not issue one, so otherwise create a new cluster with 'ichor init' and reuse the template's patches",
		[]string{`^kind: *"?(Cluster|ControlPlane|Workers|Machine)\b`, `^(talos|machines|machineClass):`}},
	{"", "a Terraform configuration or state", "write each node's machine configuration" + fromConfigs, []string{`"talos_machine_(configuration|secrets)`}},
	{"", "a talm project", "write the output of 'talm template --full'" + fromConfigs, []string{`^templateOptions:`}},
	{"", "a Jinja template", "render each node's config" + fromConfigs, []string{`^\s*\{%|\{\{-? *ENV\b`}},
	{"cluster", "a talosconfig", "run 'ichor import cluster --talosconfig FILE --out fleet'", []string{`^contexts:`, `^\s+(endpoints|crt):`}},
	{"configs", "a machine config", "run 'ichor import configs DIR --out fleet'", []string{`^version:`, `^machine:`, `^\s+token:`}},
	{"", "a talm node file, which is not a full config", "write the output of 'talm template --full'" + fromConfigs, []string{`\A# talm:`}},
	{"", "a secrets bundle, which has no machines", "run '" + fromNodes + "'", []string{`^trustdinfo:`}},
}

// recognizedBytes bounds the text that each mark scans, because a file's size is checked later.
const recognizedBytes = 256 << 10

// Recognize returns the format of a file, judging by its start, or nil.
func Recognize(text []byte) *Format {
	text = text[:min(len(text), recognizedBytes)]
next:
	for _, format := range formats {
		for _, mark := range format.marks {
			if !regexp.MustCompile("(?m)" + mark).Match(text) {
				continue next
			}
		}
		return format
	}
	return nil
}

// Redirect returns an error that says what a file is and how to import it.
func (f *Format) Redirect(name string) error {
	return failure.New(fmt.Errorf("%s is %s", name, f.what), strings.NewReplacer("FILE", name, "DIR", filepath.Dir(name)).Replace(f.way))
}

// ExpectFormat returns an error if a file is recognized as something that the command does not read.
func ExpectFormat(command, name string, text []byte) error {
	if format := Recognize(text); format != nil && format.Command != command {
		return format.Redirect(name)
	}
	return nil
}
