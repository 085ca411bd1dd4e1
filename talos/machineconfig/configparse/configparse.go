// Package configparse parses a full machine config that another program wrote.
package configparse

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"

	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// Error says why a config cannot be parsed. It replaces the machinery's error, which may quote a
// secret, and repeats nothing of the config but the name of a kind.
type Error struct {
	// Line is the line of the cause, or 1 if that is unknown.
	Line int
	// Kind is that of the document with the cause. It is "" for the v1alpha1 document.
	Kind  string
	Cause Cause
}

// Cause is what is wrong with a document.
type Cause int

// The causes.
const (
	BadField Cause = iota
	UnknownKind
	Repeated
)

func (e *Error) Error() string {
	reads := "this Ichor reads configs up to Talos " + talosrelease.Newest
	if e.Cause == Repeated {
		return fmt.Sprintf("the config has the document %s twice, which Talos refuses; merge the two", e.Kind)
	}
	if e.Cause == UnknownKind {
		return fmt.Sprintf("the config has a document of the unknown kind %s; %s, so use a newer Ichor or remove the document", e.Kind, reads)
	}
	subject := "the config"
	if e.Kind != "" {
		subject = "the config's " + e.Kind
	}
	return fmt.Sprintf("%s has an unknown field, a value of the wrong type or an unfilled variable; %s", subject, reads)
}

// Parse returns the config in a text, or an [*Error].
func Parse(text []byte) (config.Provider, error) {
	provider, err := configloader.NewFromBytes(text)
	if err != nil {
		return nil, Explain(err)
	}
	return provider, nil
}

var (
	// failedKind matches only the names that Talos gives its kinds, because the field can hold any text.
	failedKind = regexp.MustCompile(`(error decoding|duplicate) document \w*/([A-Z][A-Za-z0-9]{0,47})/`)
	lineNumber = regexp.MustCompile(`\b(?:line |L)(\d+)`)
)

// Explain converts an error of the machinery's loader or of a YAML parser.
func Explain(cause error) *Error {
	text := cause.Error()
	explained := &Error{Line: 1}
	// If there are two lines, the first is that of the document.
	for _, match := range lineNumber.FindAllStringSubmatch(text, 2) {
		if line, err := strconv.Atoi(match[1]); err == nil {
			explained.Line = line
		}
	}
	match := failedKind.FindStringSubmatch(text)
	if match == nil {
		return explained
	}
	explained.Kind = match[2]
	if match[1] == "duplicate" {
		explained.Cause = Repeated
	} else if strings.HasSuffix(text, "not registered") && talosrelease.Introduced(explained.Kind) == "" {
		explained.Cause = UnknownKind
	}
	return explained
}
