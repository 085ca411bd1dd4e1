package main

import (
	"cmp"
	"fmt"
	"path/filepath"
	"strings"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/userconfig"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/remedy"
)

// printStart prints the last steps of init and import.
func (a *app) printStart(f *initFlags, keys *initKeys, uncommitted bool) {
	s := &f.setup
	if s.isNew && !s.commit {
		fmt.Fprintln(a.err, "  git init --initial-branch=main")
	}
	if uncommitted {
		printCommand(a.err, "  git add . && git commit -m 'Add cluster %s'", f.cluster)
	}
	var flags, agentFlags string
	if !s.save || len(s.config.Get("age-identity")) == 0 {
		flags = " --age-identity " + remedy.Quote(cmp.Or(keys.out, "FILE"))
	}
	if s.teamFile != nil && s.remote != "" {
		printCommand(a.err, "  git push -u origin HEAD\n  ichor check%s\n  ichor agent%[1]s", a.clean(flags))
		a.printService(s.config)
		if root := f.backup.where.Folder; root != "" {
			fmt.Fprintf(a.err, "Also copy %s there, and set ICHOR_BACKUP_ROOT to it.\n", a.clean(root))
		}
		return
	}
	if !s.save {
		agentFlags = " --repo URL --state URL"
		if root := f.backup.where.Folder; root != userconfig.DefaultBackupRoot(a.getenv) {
			flags += typedBackupRoot(root)
		}
	}
	printCommand(a.err, "  ichor apply%s\n\nTo keep it running, with scheduled backups:", a.clean(flags))
	if s.remote != "" && !f.approvalPushes() {
		fmt.Fprintln(a.err, "  git push")
	}
	printCommand(a.err, "  ichor check%s\n  ichor agent%[1]s", a.clean(agentFlags+flags))
}

// approvalPushes reports whether the printed steps approve the machines with --push.
func (f *initFlags) approvalPushes() bool { return !f.imports && !f.approve && f.setup.commit }

// serviceDir is where the systemd unit reads its settings.
const serviceDir = "/etc/ichor"

// printService prints the user's settings for an agent on a server, and the files that they name.
func (a *app) printService(config *userconfig.File) {
	// The agent needs these files even if the user has none. It must not get the user's own SSH key.
	own := map[string]string{"age-identity": "age.key", "allowed-signers": "allowed_signers", "state-credentials": "s3.yaml"}
	for key := range own {
		if config.Get(key) != nil {
			delete(own, key)
		}
	}
	if key := cmp.Or(config.Get("agent.ssh-key")...); key != "" && key == a.defaultSSHKey() {
		own["agent.ssh-key"] = "deploy.key"
	}
	var copies, missing []string
	fmt.Fprintf(a.err, "\nTo run the agent as a service instead, write this to %s/agent.env on its server:\n", serviceDir)
	for _, key := range userconfig.ServiceKeys() {
		values := config.Get(key)
		switch {
		case own[key] != "":
			values = []string{serviceDir + "/" + own[key]}
			missing = append(missing, own[key])
		case userconfig.NamesFile(key):
			copies = append(copies, values...)
			values = xslices.Map(values, func(file string) string { return serviceDir + "/" + filepath.Base(file) })
		}
		if len(values) > 0 {
			printCommand(a.err, "  %s=%s", environmentName(userconfig.Flag(key)), a.clean(remedy.Quote(strings.Join(values, ","))))
		}
	}
	if len(copies) > 0 {
		printCommand(a.err, "Copy its files, and make them readable by the group ichor:\n  scp %s root@SERVER:%s/",
			a.clean(strings.Join(xslices.Map(copies, remedy.Quote), " ")), serviceDir)
	}
	if len(missing) > 0 {
		fmt.Fprintf(a.err, "Create these there: %s. See docs/team.md.\n", strings.Join(missing, ", "))
	}
}
