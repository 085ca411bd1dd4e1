package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/go-logr/logr"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"
	ctrllog "sigs.k8s.io/controller-runtime/pkg/log"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/command/root"
	"ichor.maesh.dev/reconcile"
)

func main() {
	reconcile.RunIfChild()
	// client-go writes to standard error what its callers are told as an error anyway, and what it writes passes no scrubber.
	klog.SetLogger(logr.Discard())
	os.Exit(run())
}

// run is main with a return value, so that tests can call the program as a function.
func run() int {
	ctrllog.SetLogger(logr.Discard()) // Without a logger, a manifest sync prints a stack trace.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // what doesn't hear the first Ctrl-C is ended by the second
	app := &cli.App{
		Terminal: cli.NewTerminal(os.Stdin, os.Stdout, os.Stderr),
		Clock:    clock.RealClock{},
		Getenv:   os.Getenv,

		ReleaseSignals: stop,
	}
	return root.Execute(ctx, app, os.Args[1:])
}
