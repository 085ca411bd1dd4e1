package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
)

// environmentFile is what a person sources to go on with the demo's cluster.
const environmentFile = "env"

// stayUp writes down how a person goes on with the cluster, and waits for Ctrl-C or for something to end by itself.
func (d *demo) stayUp(ctx context.Context) error {
	if err := os.WriteFile(d.path(environmentFile), []byte(d.environment()), 0o600); err != nil {
		return err
	}
	fmt.Fprint(d.out, d.whereabouts())
	if err := d.startUI(ctx); err != nil {
		return err
	}
	ended := make(chan error, 4)
	for _, p := range []*process{d.ui, d.agent, d.sim, d.s3} {
		if p == nil {
			continue
		}
		go func() {
			<-p.exited
			ended <- p.alive()
		}()
	}
	select {
	case <-ctx.Done():
		return nil
	case err := <-ended:
		return err
	}
}

// settings are the variables that spare a person the flags: the state, the keys and the backups.
func (d *demo) settings() (pairs []string) {
	for flag := range slices.Chunk(d.stateArguments(), 2) {
		pairs = append(pairs, "ICHOR_"+strings.ToUpper(strings.ReplaceAll(strings.TrimPrefix(flag[0], "--"), "-", "_"))+"="+flag[1])
	}
	return append(pairs, "ICHOR_CONFIG=none", "ICHOR_AGE_IDENTITY="+d.path("age.key"), "ICHOR_KEY="+d.path(operatorKey),
		"ICHOR_ALLOWED_SIGNERS="+d.path(signersFile), "ICHOR_BACKUP_ROOT="+d.path(backupRoot), "ICHOR_TIME_SCALE="+fmt.Sprint(d.opts.timeScale))
}

// environment is a shell script that exports the settings, and puts ichor on the PATH.
func (d *demo) environment() string {
	var text strings.Builder
	fmt.Fprintf(&text, "export DEMO=%s\nexport PATH=%s:\"$PATH\"\n", shellQuoted(d.dir), shellQuoted(d.opts.binaries))
	for _, pair := range d.settings() {
		name, value, _ := strings.Cut(pair, "=")
		fmt.Fprintf(&text, "export %s=%s\n", name, shellQuoted(value))
	}
	return text.String()
}

func shellQuoted(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }

// whereabouts says what a person can do now, in the order in which it is worth doing.
func (d *demo) whereabouts() string {
	return strings.NewReplacer("{env}", d.path(environmentFile), "{log}", d.path("agent.log"), "{dir}", d.dir, "{key}", precious).Replace(`
The demo keeps running. Ctrl-C stops it and removes {dir}. In another terminal:

    . {env}
    cd {dir}/fleet

This sets ICHOR_STATE, ICHOR_AGE_IDENTITY and ICHOR_KEY and enters a checkout of the watched repository.

  Show the status, also served at http://127.0.0.1:4246/:
    ichor status

  Preview and push a change (pull first, because the commands below also push):
    git pull
    $EDITOR clusters/demo/patches/sysctls.yaml
    git commit -am "More memory maps" && ichor validate --base origin/main && ichor plan --base origin/main
    git push && ichor status --follow

  Take and verify a snapshot:
    ichor backup now --follow
    ichor backup verify

  Reboot a node (` + operatorKey + ` is authorized, ` + strangerKey + ` is not):
    ichor node reboot cp-2 --follow
    ichor node reboot cp-2 --follow --key $DEMO/` + strangerKey + `

  Delete an etcd key and restore it from a snapshot:
    talossim ctl --dir $DEMO/nodes etcd delete {key}
    ichor restore --live
    talossim ctl --dir $DEMO/nodes etcd get {key}

  Cut the power to a node (the agent logs to {log}):
    talossim ctl --dir $DEMO/nodes power-cycle cp-3
`)
}
