package setupcmd

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"strings"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/userconfig"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/remedy"
)

// printStart prints the last steps of init and import.
func printStart(a *cli.App, f *initFlags, keys *initKeys, uncommitted bool) {
	s := &f.setup
	if s.isNew && !s.commit {
		fmt.Fprintln(a.Err, "  git init --initial-branch=main")
	}
	if uncommitted {
		cli.PrintCommand(a.Err, "  git add . && git commit -m 'Add cluster %s'", f.cluster)
	}
	var flags, agentFlags string
	if !s.save || len(s.config.Get("age-identity")) == 0 {
		flags = " --age-identity " + remedy.Quote(cmp.Or(keys.out, "FILE"))
	}
	if s.teamFile != nil && s.remote != "" {
		cli.PrintCommand(a.Err, "  git push -u origin HEAD\n  ichor check%s\n  ichor agent%[1]s", a.Clean(flags))
		printService(a, s.config)
		if root := f.backup.where.Folder; root != "" {
			fmt.Fprintf(a.Err, "Also copy %s there, and set ICHOR_BACKUP_ROOT to it.\n", a.Clean(root))
		}
		return
	}
	if !s.save {
		agentFlags = " --repo URL --state URL"
		if root := f.backup.where.Folder; root != userconfig.DefaultBackupRoot(a.Getenv) {
			flags += cli.TypedBackupRoot(root)
		}
	}
	cli.PrintCommand(a.Err, "  ichor apply%s\n\nTo keep it running, with scheduled backups:", a.Clean(flags))
	if s.remote != "" && !f.approvalPushes() {
		fmt.Fprintln(a.Err, "  git push")
	}
	cli.PrintCommand(a.Err, "  ichor check%s\n  ichor agent%[1]s", a.Clean(agentFlags+flags))
}

// approvalPushes reports whether the printed steps approve the machines with --push.
func (f *initFlags) approvalPushes() bool { return !f.imports && !f.approve && f.setup.commit }

// serviceDir is where the systemd unit reads its settings.
const serviceDir = "/etc/ichor"

// printService prints the user's settings for an agent on a server, and the files that they name.
func printService(a *cli.App, config *userconfig.File) {
	// The agent needs these files even if the user has none. It must not get the user's own SSH key.
	own := map[string]string{"age-identity": "age.key", "allowed-signers": "allowed_signers", "state-credentials": "s3.yaml"}
	maps.DeleteFunc(own, func(key, _ string) bool { return config.Get(key) != nil })
	if key := cmp.Or(config.Get("agent.ssh-key")...); key != "" && key == a.DefaultSSHKey() {
		own["agent.ssh-key"] = "deploy.key"
	}
	var copies, missing []string
	fmt.Fprintf(a.Err, "\nTo run the agent as a service instead, write this to %s/agent.env on its server:\n", serviceDir)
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
			cli.PrintCommand(a.Err, "  %s=%s", cli.EnvironmentName(userconfig.Flag(key)), a.Clean(remedy.Quote(strings.Join(values, ","))))
		}
	}
	if len(copies) > 0 {
		cli.PrintCommand(a.Err, "Copy its files, and make them readable by the group ichor:\n  scp %s root@SERVER:%s/",
			a.Clean(strings.Join(xslices.Map(copies, remedy.Quote), " ")), serviceDir)
	}
	if len(missing) > 0 {
		fmt.Fprintf(a.Err, "Create these there: %s. See docs/team.md.\n", strings.Join(missing, ", "))
	}
}
