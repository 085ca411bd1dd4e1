package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"strings"

	"ichor.maesh.dev/reconcile/report/status"
)

// bucketAddress is where the demo's S3 server listens.
const bucketAddress = "127.0.0.1:9070"

func (d *demo) stateArguments() []string {
	if d.opts.state == "s3" {
		return []string{"--state", "s3://fleet/state", "--state-endpoint", "http://" + bucketAddress, "--state-region", "us-east-1",
			"--state-credentials", d.path("bucket", "s3-credentials.json")}
	}
	return []string{"--state", "file://" + d.path("state")}
}

func dial(ctx context.Context, address string) error {
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	return conn.Close()
}

// status reads the cluster's status as a person would: with ichor status.
func (d *demo) status(ctx context.Context) (status.ClusterStatus, error) {
	args := append([]string{"status", "-o", "json", "--age-identity", d.path("age.key"), "--fleet", d.path("fleet")}, d.stateArguments()...)
	data, err := exec.CommandContext(ctx, filepath.Join(d.opts.binaries, "ichor"), args...).Output()
	var exit *exec.ExitError
	if err != nil && !(errors.As(err, &exit) && exit.ExitCode() != 2) { // The other codes are verdicts.
		if exit != nil {
			err = fmt.Errorf("ichor status: %w: %s", err, exit.Stderr)
		}
		return status.ClusterStatus{}, err
	}
	var current status.Status
	if len(data) == 0 {
		return status.ClusterStatus{}, errors.New("the state contains no cluster yet")
	}
	if err := json.Unmarshal(data, &current); err != nil {
		return status.ClusterStatus{}, fmt.Errorf("ichor status: %w", err)
	}
	for _, c := range current.Clusters {
		if c.Name == cluster {
			return c, nil
		}
	}
	return status.ClusterStatus{}, errors.New("the state contains no cluster yet")
}

// awaitCommit waits for the outcome of the newest commit, as a pipeline would.
func (d *demo) awaitCommit(ctx context.Context) error {
	d.say("Running: ichor status --wait %s --commit HEAD", changeLimit)
	args := []string{"status", "--wait", changeLimit.String(), "--commit", "HEAD", "--age-identity", d.path("age.key"), "--fleet", d.path("fleet")}
	_, err := d.ichor(ctx, append(args, d.stateArguments()...)...)
	return err
}

// head is the commit at the tip of the checkout.
func (d *demo) head(ctx context.Context) (string, error) {
	out, err := output(ctx, d.dir, "git", "-C", d.path("fleet"), "rev-parse", "HEAD")
	return strings.TrimSpace(string(out)), err
}

// allReady is nil when the cluster is Ready at commit (or at any, if empty). It prints what changed since it was asked last.
func (d *demo) allReady(ctx context.Context, commit string) error {
	status, err := d.status(ctx)
	if err != nil {
		return err
	}
	for _, m := range status.Machines {
		if d.said[m.Name] != m.Reason {
			d.said[m.Name] = m.Reason
			d.say("%-5s %-20s %s", m.Name, m.Reason, m.Message)
		}
	}
	if commit != "" && status.Revision.Applied != commit {
		return fmt.Errorf("revision %.8s is applied, want %.8s", status.Revision.Applied, commit)
	}
	if !status.Ready {
		return fmt.Errorf("%s: %s", status.Reason, status.Message)
	}
	return nil
}
