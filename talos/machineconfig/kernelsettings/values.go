package kernelsettings

import (
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/kernel"
)

// Key returns a setting's name as the config spells it, such as vm.swappiness.
func Key(name string) string {
	_, key, _ := strings.Cut(name, " ")
	return key
}

// Path returns the file that has the current value of a sysctl or a sysfs value.
func Path(name string) string {
	prefix := kernel.Sysfs
	if strings.HasPrefix(name, "sysctl ") {
		prefix = kernel.Sysctl
	}
	return (&kernel.Param{Key: prefix + "." + Key(name)}).Path()
}

// InEffect reports whether the content of a setting's file shows the declared value. The kernel separates
// numbers with tabs, and puts brackets around the selected one of several choices.
func InEffect(declared, content string) bool {
	words := strings.Fields(content)
	return slices.Equal(words, strings.Fields(declared)) || slices.Contains(words, "["+declared+"]")
}
