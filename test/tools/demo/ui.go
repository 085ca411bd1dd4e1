package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
)

var loginLink = regexp.MustCompile(`http://\S+/login\?token=\w+\n`)

// startUI starts `ichor ui` with the operator's key, and prints its login link.
func (d *demo) startUI(ctx context.Context) (err error) {
	args := []string{"ui", "--repo", d.path("fleet"), "--key", d.path(operatorKey), "--age-identity", d.path("age.key"), "--allowed-signers", d.path(signersFile),
		"--backup-root", d.path(backupRoot)}
	if d.ui, err = start(d.dir, "ui", filepath.Join(d.opts.binaries, "ichor"), append(args, d.stateArguments()...)...); err != nil {
		return err
	}
	return waitFor(ctx, bringUpLimit, "the web UI's link", d.ui.alive, func(context.Context) error {
		log, err := os.ReadFile(d.ui.logPath)
		link := loginLink.Find(log)
		if link == nil {
			return errors.Join(err, errors.New("it has not been printed"))
		}
		fmt.Fprintf(d.out, "\nOpen the web UI (the link works once; later ones are in %s):\n\n    %s", d.ui.logPath, link)
		return nil
	})
}
