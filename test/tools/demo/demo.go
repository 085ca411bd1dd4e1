package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	"ichor.maesh.dev/test/talossim"
)

// bringUpLimit is how long the cluster may take from nothing to Ready on a slow machine.
const bringUpLimit = 20 * time.Minute

// demo is a run: where things are, and what was started.
type demo struct {
	opts options
	out  io.Writer
	// details gets the progress of each part. Only the tour prints it.
	details io.Writer
	started time.Time
	dir     string
	nodes   []talossim.NodeSpec
	sim, s3 *process
	agent   *process
	// ui runs only while the demo stays up.
	ui *process
	// said is the reason last printed for each machine.
	said map[string]string
}

// scene is one part of the demo: it is done, and then it is seen on the nodes.
type scene struct {
	title string
	play  func(context.Context) error
}

func run(ctx context.Context, opts options) (err error) {
	dir, err := os.MkdirTemp("", "ichor-demo-")
	if err != nil {
		return err
	}
	if opts.binaries, err = filepath.Abs(opts.binaries); err != nil {
		return err
	}
	d := &demo{opts: opts, out: os.Stdout, details: os.Stdout, started: time.Now(), dir: dir, said: map[string]string{}}
	defer func() { err = errors.Join(err, d.end(err)) }()
	scenes := d.tour()
	if !opts.tour {
		scenes = d.story()
		done, err := d.logDetails()
		if err != nil {
			return err
		}
		defer func() { _ = done() }()
		fmt.Fprintf(d.out, "The machines are simulated, and %d times faster than real ones. Output is shortened.\n", opts.timeScale)
	}
	for i, s := range scenes {
		fmt.Fprintf(d.out, "\n%d. %s\n", i+1, s.title)
		if err := s.play(ctx); err != nil {
			return fmt.Errorf("part %d failed (%s): %w", i+1, s.title, err)
		}
	}
	fmt.Fprintf(d.out, "\nAll %d parts passed in %s.\n", len(scenes), d.since().Round(time.Second))
	if !opts.keep {
		if !opts.tour {
			fmt.Fprint(d.out, whatNext)
		}
		return nil
	}
	if err := d.stayUp(ctx); err != nil {
		return err
	}
	fmt.Fprintf(d.out, "\nStopped the demo and removed %s.\n", d.dir)
	return nil
}

func (d *demo) tour() []scene {
	return []scene{
		{"Start a local S3 server", d.startBucket},
		{fmt.Sprintf("Start three simulated control planes and a worker in maintenance mode (%d times faster than Talos)", d.opts.timeScale), d.startNodes},
		{"Create and push a fleet repository", d.makeRepository},
		{"Authorize a signing key, outside the repository", d.makeKeys},
		{"Start the agent and bootstrap the cluster", d.bringUp},
		{"Push a config change to every machine", d.pushChange},
		{"Push a bad config: the rollout stops at one machine and rolls back", d.stopBadChange},
		{"Move the backup to a bucket, then list, verify and test its snapshot", d.takeBackup},
		{"Change a setting outside Git: the agent repairs the drift", d.mendDrift},
		{"Push a change that breaks a rule: the agent refuses it", d.refuseChange},
		{"Reboot a control plane with a signed operation", d.signReboot},
		{"Request a reboot with an unknown key: the agent refuses it", d.refuseForgery},
		{"Delete an etcd key and bring it back with a live restore", d.restoreLive},
		{"Upgrade Talos one machine at a time", d.upgrade},
		{"Stop the agent gracefully", d.stopAgent},
	}
}

// end stops what was started, the agent first, and takes the folder away unless something failed.
func (d *demo) end(failed error) error {
	var errs []error
	for _, p := range []*process{d.ui, d.agent, d.sim, d.s3} {
		if p != nil && p.alive() == nil {
			errs = append(errs, p.stop())
		}
	}
	if failed != nil {
		fmt.Fprintf(d.out, "\nThe logs and the state are in %s\n", d.dir)
		return errors.Join(errs...)
	}
	return errors.Join(append(errs, os.RemoveAll(d.dir))...)
}

func (d *demo) since() time.Duration { return time.Since(d.started) }

func (d *demo) say(format string, values ...any) {
	fmt.Fprintf(d.details, "   %6.1fs  %s\n", d.since().Seconds(), fmt.Sprintf(format, values...))
}

func (d *demo) path(parts ...string) string {
	return filepath.Join(append([]string{d.dir}, parts...)...)
}

func (d *demo) ichor(ctx context.Context, args ...string) ([]byte, error) {
	return output(ctx, d.dir, filepath.Join(d.opts.binaries, "ichor"), args...)
}

func (d *demo) startNodes(ctx context.Context) error {
	workers := "0"
	if d.opts.tour {
		workers = "1"
	}
	var err error
	d.sim, err = start(d.dir, "talossim", filepath.Join(d.opts.binaries, "talossim"), "up", "--control-planes", "3", "--workers", workers,
		"--dir", d.path("nodes"), "--first", d.opts.first, "--time-scale", fmt.Sprint(d.opts.timeScale), "--talos-version", d.firstTalos())
	if err != nil {
		return err
	}
	err = waitFor(ctx, bringUpLimit, "the list of nodes", d.sim.alive, func(context.Context) error {
		data, err := os.ReadFile(d.path("nodes", talossim.NodesFile))
		if err != nil {
			return err
		}
		return json.Unmarshal(data, &d.nodes)
	})
	if err != nil {
		return err
	}
	err = waitFor(ctx, bringUpLimit, "every node in maintenance mode", d.sim.alive, func(ctx context.Context) error {
		found, err := d.discover(ctx)
		if err == nil && len(found) != len(d.nodes) {
			err = fmt.Errorf("%d of %d nodes respond", len(found), len(d.nodes))
		}
		return err
	})
	if err != nil {
		return err
	}
	for _, n := range d.nodes {
		d.say("%s at %s is waiting for a config (UUID %s)", n.Name, n.Address, n.UUID)
	}
	return nil
}

// startBucket starts a real S3 server with a bucket for the state and one for the backups.
func (d *demo) startBucket(ctx context.Context) error {
	var err error
	d.s3, err = start(d.dir, "s3", filepath.Join(d.opts.binaries, "talossim"), "s3", "--dir", d.path("bucket"), "--listen", bucketAddress,
		"--bucket", "fleet", "--bucket", "backups")
	if err != nil {
		return err
	}
	return waitFor(ctx, bringUpLimit, "the S3 server", d.s3.alive, func(ctx context.Context) error { return dial(ctx, bucketAddress) })
}

// network is the network of the nodes, in which the agent may send a first config without a fingerprint.
func (d *demo) network() string {
	address, err := netip.ParseAddr(d.opts.first)
	if err != nil {
		return d.opts.first + "/24"
	}
	prefix, _ := address.Prefix(24)
	return prefix.String()
}

func (d *demo) agentArguments() []string {
	args := []string{"agent", "--repo", "file://" + d.path("fleet.git"), "--age-identity", d.path("age.key"), "--cache", d.path("cache"),
		"--interval", "1s", "--time-scale", fmt.Sprint(d.opts.timeScale), "--trust-maintenance-network", d.network(), "--allowed-signers", d.path(signersFile),
		"--backup-root", d.path(backupRoot)}
	return append(args, d.stateArguments()...)
}

func (d *demo) startAgent() error {
	var err error
	d.agent, err = start(d.dir, "agent", filepath.Join(d.opts.binaries, "ichor"), d.agentArguments()...)
	return err
}

func (d *demo) bringUp(ctx context.Context) error {
	if err := d.startAgent(); err != nil {
		return err
	}
	began := time.Now()
	err := waitFor(ctx, bringUpLimit, "the cluster to be Ready", d.alive, func(ctx context.Context) error {
		return d.allReady(ctx, "")
	})
	if err != nil {
		return err
	}
	d.say("Ready after %s", time.Since(began).Round(100*time.Millisecond))
	return d.checkCluster(ctx)
}

// alive says whether what the demo needs still runs.
func (d *demo) alive() error {
	for _, p := range []*process{d.sim, d.s3, d.agent} {
		if p != nil {
			if err := p.alive(); err != nil {
				return err
			}
		}
	}
	return nil
}

func (d *demo) stopAgent(ctx context.Context) error {
	began := time.Now()
	if err := d.agent.stop(); err != nil {
		return err
	}
	d.say("The agent exited with code 0, %s after SIGTERM", time.Since(began).Round(10*time.Millisecond))
	status, err := d.status(ctx)
	if err != nil {
		return err
	}
	if status.Lease.Holder != "" {
		return fmt.Errorf("the lease is still held by %s", status.Lease.Holder)
	}
	d.say("Its lease is released")
	if d.opts.keep {
		d.say("Restarted the agent, because the demo keeps running")
		return d.startAgent()
	}
	return nil
}
