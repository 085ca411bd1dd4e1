package main

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strings"
)

// story is the short demo. It shows a user's commands, and checks each result on the machines as the tour does.
func (d *demo) story() []scene {
	return []scene{
		{"A cluster from Git", d.tellBringUp},
		{"A change", d.tellChange},
		{"A bad change stops at one machine, and is rolled back", d.tellBadChange},
		{"A backup", d.tellBackup},
		{"A signed operation", d.tellReboot},
		{"A restore", d.tellRestore},
	}
}

const whatNext = `
What to try next:
  DEMO_KEEP=1 make demo    keep this cluster running, and open the web UI
  docs/install.md          create a simulated cluster yourself
  make tour                see more: S3, drift, refused commits and signatures, a Talos upgrade
`

var awaitHead = []string{"status", "--wait", "15m", "--commit", "HEAD"}

func (d *demo) tellBringUp(ctx context.Context) error {
	steps := []func(context.Context) error{d.startNodes, d.makeRepository, d.makeKeys}
	if d.opts.state == "s3" {
		steps = append(steps, d.startBucket)
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	d.narrate("'ichor init' has written the YAML of three control planes, and an agent watches the repository.")
	if err := d.startAgent(); err != nil {
		return err
	}
	if err := d.show(ctx, 0, awaitHead, ` is Ready with `, `^health: Healthy`); err != nil {
		return err
	}
	return d.confirm(d.checkCluster(ctx), "etcd has three voters, and was bootstrapped once")
}

func (d *demo) tellChange(ctx context.Context) error {
	if err := d.addSetting(); err != nil {
		return err
	}
	if err := d.commit(ctx, "Raise "+setting); err != nil {
		return err
	}
	if err := d.show(ctx, 0, []string{"plan", "--base", "origin/main"}, `^cluster `, setting, `^\d\. `, `^estimate: `); err != nil {
		return err
	}
	if err := d.showGit(ctx, "push"); err != nil {
		return err
	}
	if err := d.show(ctx, 0, awaitHead, ` is Ready with `, `^sync: success`); err != nil {
		return err
	}
	return d.confirm(d.everyNodeRuns(ctx, wantedNow), "each one runs "+setting+"="+wantedNow)
}

func (d *demo) tellBadChange(ctx context.Context) error {
	d.narrate("The next commit is valid, but misspells a flag of the API server.")
	if err := d.rollBackBadChange(ctx); err != nil {
		return err
	}
	printed, err := d.showAndRead(ctx, 1, awaitHead, `^ichor: commit .* failed`, `^cause: `, `^remedy: `, `^git revert `)
	if err != nil {
		return err
	}
	if err := d.followRevert(ctx, printed); err != nil {
		return err
	}
	err = d.show(ctx, 0, awaitHead, `^sync: success`)
	return d.confirm(err, "only one API server went down, and it is back")
}

var revertRemedy = regexp.MustCompile(`remedy: revert the commit:\n +git (revert .*)\n +git (push)\n`)

// followRevert runs the commands of the first remedy that was printed, which must be a revert.
func (d *demo) followRevert(ctx context.Context, printed string) error {
	commands := revertRemedy.FindStringSubmatch(printed)
	if commands == nil {
		return fmt.Errorf("the first remedy is not a revert:\n%s", printed)
	}
	for _, args := range commands[1:] {
		if err := d.showGit(ctx, strings.Fields(args)...); err != nil {
			return err
		}
	}
	return nil
}

func (d *demo) tellBackup(ctx context.Context) error {
	if err := d.writePrecious(ctx); err != nil {
		return err
	}
	if err := d.show(ctx, 0, []string{"backup", "now", "--yes", "--follow"}, `^Completed: `); err != nil {
		return err
	}
	return d.show(ctx, 0, []string{"backup", "drill"}, `^Restore test .* passed`)
}

func (d *demo) tellReboot(ctx context.Context) error {
	err := d.rebootOnce(ctx, func(target string) error {
		return d.show(ctx, 0, []string{"node", "reboot", target, "--yes", "--follow"}, `^Signed for `, `finished step`, `^Completed: `)
	})
	return d.confirm(err, "it was rebooted once, and no other machine was")
}

func (d *demo) tellRestore(ctx context.Context) error {
	d.narrate("Someone deletes the ConfigMap default/precious.")
	err := d.bringBack(ctx, func() error {
		return d.show(ctx, 0, []string{"restore", "--live", "--confirm", cluster, "--local-data-loss", "accepted", "--follow"},
			`finished step "(leaving|recovering|joining)"`, `^Completed: `)
	})
	return d.confirm(err, "every control plane has the ConfigMap again")
}

// confirm prints what a check has found on the machines, unless it has failed.
func (d *demo) confirm(err error, found string) error {
	if err == nil {
		d.narrate("Checked on the machines: " + found + ".")
	}
	return err
}

// logDetails sends what the tour would print to a file.
func (d *demo) logDetails() (done func() error, err error) {
	log, err := os.Create(d.path("demo.log"))
	if err != nil {
		return nil, err
	}
	d.details = log
	return log.Close, nil
}
