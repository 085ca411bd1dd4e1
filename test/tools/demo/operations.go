package main

import (
	"bufio"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"

	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
)

// operationLimit is how long a signed operation may take on a slow machine.
const operationLimit = 10 * time.Minute

// The keys of the demo: one that may order operations on its cluster, and one that may not.
const (
	operatorKey = "operator.key"
	strangerKey = "stranger.key"
	signersFile = "allowed_signers"
)

// makeKeys makes both keys, and the file that says who may do what. It stands outside of the repository: who may push must not
// decide who may reboot.
func (d *demo) makeKeys(context.Context) error {
	public, err := writeKey(d.path(operatorKey))
	if err != nil {
		return err
	}
	if _, err := writeKey(d.path(strangerKey)); err != nil {
		return err
	}
	line := fmt.Sprintf("operator@example.com namespaces=\"ichor-*@%s\" %s", cluster, ssh.MarshalAuthorizedKey(public))
	if err := os.WriteFile(d.path(signersFile), []byte(line), 0o644); err != nil {
		return err
	}
	d.say("%s allows only %s to sign operations for %s", signersFile, operatorKey, cluster)
	return nil
}

// writeKey makes an SSH key in a file.
func writeKey(path string) (ssh.PublicKey, error) {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, err
	}
	block, err := ssh.MarshalPrivateKey(private, filepath.Base(path))
	if err != nil {
		return nil, err
	}
	if err := os.WriteFile(path, pem.EncodeToMemory(block), 0o600); err != nil {
		return nil, err
	}
	return ssh.NewPublicKey(public)
}

// runOp hands an operation in without being asked. See [demo.handIn].
func (d *demo) runOp(ctx context.Context, key string, args ...string) (completed bool, err error) {
	return d.handIn(ctx, key, "run-op", append(append([]string{"run-op"}, args...), "--yes")...)
}

// handIn runs a command that signs an operation and follows it, and says every line that it prints. An exit code of 1 is no error: the command
// ran, and what became of the operation is not good.
func (d *demo) handIn(ctx context.Context, key, label string, args ...string) (completed bool, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, operationLimit, fmt.Errorf("the operation did not finish within %s", operationLimit))
	defer cancel()
	args = append(args, "--repo", d.path("fleet"), "--age-identity", d.path("age.key"), "--key", d.path(key), "--follow")
	args = append(args, d.stateArguments()...)
	cmd := exec.CommandContext(ctx, filepath.Join(d.opts.binaries, "ichor"), args...)
	cmd.Dir = d.dir
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		return false, err
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		return false, err
	}
	lines := bufio.NewScanner(pipe)
	for lines.Scan() {
		d.say("%s  %s", label, lines.Text())
	}
	err = cmd.Wait()
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) && exit.ExitCode() == 1 {
		err = nil
	} else if err == nil {
		completed = true
	}
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return completed, errors.Join(lines.Err(), err)
}

// signReboot reboots a control plane by a signed operation.
func (d *demo) signReboot(ctx context.Context) error {
	return d.rebootOnce(ctx, func(target string) error {
		completed, err := d.runOp(ctx, operatorKey, "node", "reboot", target)
		if err == nil && !completed {
			err = errors.New("the signed reboot did not complete")
		}
		return err
	})
}

// rebootOnce sees on the nodes that reboot has rebooted its target, and nothing else.
func (d *demo) rebootOnce(ctx context.Context, reboot func(target string) error) error {
	target := d.nodes[1].Name
	before, err := d.bootOf(ctx, target)
	if err != nil {
		return err
	}
	if err := reboot(target); err != nil {
		return err
	}
	err = waitFor(ctx, changeLimit, "the cluster to be Ready", d.alive, func(ctx context.Context) error { return d.allReady(ctx, "") })
	if err != nil {
		return err
	}
	after, err := d.bootOf(ctx, target)
	if err != nil {
		return err
	}
	if before == after {
		return fmt.Errorf("%s still has boot ID %s", target, before)
	}
	d.say("%s rebooted: its boot ID is %.8s (was %.8s)", target, after, before)
	reboots, err := d.accepted("Reboot")
	if err != nil {
		return err
	}
	if reboots != 1 {
		return fmt.Errorf("the node journals show %d accepted reboots, want 1", reboots)
	}
	d.say("The node journals show exactly 1 reboot")
	return d.pull(ctx)
}

// refuseForgery hands in a reboot under a key that nobody allowed.
func (d *demo) refuseForgery(ctx context.Context) error {
	completed, err := d.runOp(ctx, strangerKey, "node", "reboot", d.nodes[0].Name)
	if err != nil {
		return err
	}
	if completed {
		return errors.New("a reboot signed by an unknown key was executed")
	}
	current, err := d.status(ctx)
	if err != nil {
		return err
	}
	var refused *status.OperationStatus
	for i := range current.Operations {
		if o := &current.Operations[i]; o.Target == d.nodes[0].Name && o.Phase == string(clusterstate.OperationRefused) {
			refused = o
		}
	}
	if refused == nil {
		return errors.New("the status does not show the unauthorized reboot as refused")
	}
	d.say("The status shows %s: %s", refused.FailureReason, refused.Message)
	reboots, err := d.accepted("Reboot")
	if err != nil {
		return err
	}
	if reboots != 1 {
		return fmt.Errorf("the node journals show %d accepted reboots, want 1", reboots)
	}
	d.say("No node was rebooted")
	return d.pull(ctx)
}

// bootOf gives the boot that a machine runs, as the status has it.
func (d *demo) bootOf(ctx context.Context, name string) (string, error) {
	status, err := d.status(ctx)
	if err != nil {
		return "", err
	}
	for _, m := range status.Machines {
		if m.Name == name && m.BootID != "" {
			return m.BootID, nil
		}
	}
	return "", fmt.Errorf("the status shows no boot ID for %s", name)
}

// pull brings the checkout to where run-op brought the branch, and sees that run-op left it as it was.
func (d *demo) pull(ctx context.Context) error {
	if _, err := output(ctx, d.dir, "git", "-C", d.path("fleet"), "pull", "--quiet", "--ff-only", "origin", "main"); err != nil {
		return err
	}
	changed, err := output(ctx, d.dir, "git", "-C", d.path("fleet"), "status", "--short")
	if err != nil {
		return err
	}
	if text := strings.TrimSpace(string(changed)); text != "" {
		return fmt.Errorf("the checkout was modified: %s", text)
	}
	return nil
}
