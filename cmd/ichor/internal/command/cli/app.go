package cli

import (
	"sync"

	"github.com/spf13/cobra"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/locate"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/validate"
)

// App is what every command is given: where to print, what time it is, and the environment.
type App struct {
	*Terminal
	Clock  clock.WithTickerAndDelayedExecution
	Getenv func(string) string
	// ReleaseSignals has Ctrl-C and SIGTERM end the process at once from then on; nil where nobody holds them.
	ReleaseSignals func()
	// Rules compiles the built-in rules; validate.NewForOnce unless it is given.
	Rules func() (*validate.Engine, error)
	// CommandTree builds all commands anew, to find the flags of another one.
	CommandTree func() *cobra.Command
	// Configured lists the flags that the config file set.
	Configured []string
	// ignoresConfig is set if the config file is for another fleet than the flags select.
	ignoresConfig bool
	// Fleet is where the command reads the fleet. It is the zero value if there is none.
	Fleet locate.Fleet
	// StateIsShared is set if the checkout has a shared state that the user has not saved.
	StateIsShared bool
	// BranchIsProtected is set if the user has saved the route through the state.
	BranchIsProtected bool
	// Paths are the saved directories of the fleet, from the top of its checkout.
	Paths []string
	// Typed is the result of typedFlags, and asYAML is set if JSON output must become YAML.
	Typed  map[string][]string
	AsYAML bool
	// Verbose prints every step, message and table.
	Verbose bool
}

// Engine returns the built-in rules. Each is compiled on first use, because a command needs few of them.
func (a *App) Engine() (*validate.Engine, error) {
	compile := a.Rules
	if compile == nil {
		compile = validate.NewForOnce
	}
	engine, err := compile()
	if err != nil {
		return nil, failure.New(err, "this is a bug in ichor; please report it")
	}
	return engine, nil
}

// Async begins something, and gives what waits for it.
func Async[T any](do func() (T, error)) func() (T, error) {
	once := sync.OnceValues(do)
	go func() { _, _ = once() }()
	return once
}

// OnlyReads says that a command writes nothing and leaves nothing behind, so that Ctrl-C may end it at once, wherever it is.
func (a *App) OnlyReads() {
	if a.ReleaseSignals != nil {
		a.ReleaseSignals()
	}
}

// PathArgument returns a command's optional path, which defaults to the working directory.
func PathArgument(args []string) string {
	if len(args) == 0 {
		return "."
	}
	return args[0]
}
