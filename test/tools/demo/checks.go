package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"github.com/siderolabs/talos/pkg/machinery/resources/config"

	"ichor.maesh.dev/test/talossim"
	"ichor.maesh.dev/test/talossim/apid"
)

// changeLimit is how long a pushed change may take to reach every machine.
const changeLimit = 15 * time.Minute

// nodeLimit is how long a look at one node may take.
const nodeLimit = 2 * time.Minute

// The setting that the demo changes: harmless, live, and easy to read back.
const (
	setting    = "vm.max_map_count"
	wantedNow  = "262144"
	wantedNext = "524288"
	meddled    = "65530"
)

// node runs do with an administrator's connection to one node, made with `ichor talosconfig`.
func (d *demo) node(ctx context.Context, address string, do func(context.Context, *client.Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, nodeLimit)
	defer cancel()
	data, err := d.ichor(ctx, "talosconfig", cluster, "--fleet", d.path("fleet"), "--age-identity", d.path("age.key"), "--role", "admin")
	if err != nil {
		return err
	}
	talosconfig, err := clientconfig.FromBytes(data)
	if err != nil {
		return err
	}
	c, err := client.New(ctx, client.WithConfig(talosconfig), client.WithEndpoints(address))
	if err != nil {
		return err
	}
	defer c.Close()
	return do(ctx, c)
}

// checkCluster looks at etcd and at the nodes' journals: one etcd of three voters, made by exactly one bootstrap.
func (d *demo) checkCluster(ctx context.Context) error {
	if err := waitFor(ctx, changeLimit, "three etcd voters", d.alive, d.checkEtcd); err != nil {
		return err
	}
	bootstraps, err := d.accepted("Bootstrap")
	if err != nil {
		return err
	}
	if bootstraps != 1 {
		return fmt.Errorf("the node journals show %d accepted bootstraps, want 1", bootstraps)
	}
	d.say("The node journals show exactly 1 bootstrap")
	return nil
}

func (d *demo) checkEtcd(ctx context.Context) error {
	return d.node(ctx, d.nodes[0].Address, func(ctx context.Context, c *client.Client) error {
		reply, err := c.EtcdMemberList(ctx, &machine.EtcdMemberListRequest{})
		if err != nil {
			return err
		}
		var voters []string
		for _, m := range reply.GetMessages()[0].GetMembers() {
			if !m.GetIsLearner() && m.GetHostname() != "" {
				voters = append(voters, m.GetHostname())
			}
		}
		if len(voters) != 3 {
			return fmt.Errorf("etcd has %d voters (%s), want 3", len(voters), strings.Join(voters, ", "))
		}
		d.say("etcd has 3 voters: %s", strings.Join(voters, ", "))
		return nil
	})
}

// accepted counts the calls of a method that the nodes took.
func (d *demo) accepted(method string) (int, error) {
	count := 0
	for _, n := range d.nodes {
		entries, err := apid.ReadJournal(d.path("nodes", n.Name, apid.JournalFile))
		if err != nil {
			return 0, err
		}
		for _, e := range entries {
			if e.Accepted && strings.HasSuffix(e.Method, "/"+method) {
				count++
			}
		}
	}
	return count, nil
}

// settingOf reads the setting out of one of a node's configs: the one that it runs, or the one that it has stored.
func (d *demo) settingOf(ctx context.Context, n talossim.NodeSpec, which string) (string, error) {
	value := ""
	err := d.node(ctx, n.Address, func(ctx context.Context, c *client.Client) error {
		found, err := safe.StateGetByID[*config.MachineConfig](ctx, c.State(), which)
		if err == nil {
			value = settingIn(found)
		}
		return err
	})
	return value, err
}

func settingIn(c *config.MachineConfig) string {
	return c.Provider().SysctlConfig()[setting]
}

// everyNodeRuns is nil when every node's running config holds that value.
func (d *demo) everyNodeRuns(ctx context.Context, want string) error {
	for _, n := range d.nodes {
		got, err := d.settingOf(ctx, n, config.ActiveID)
		if err != nil {
			return err
		}
		if got != want {
			return fmt.Errorf("%s runs %s=%q, want %q", n.Name, setting, got, want)
		}
	}
	return nil
}

const patchFile = "clusters/" + cluster + "/patches/sysctls.yaml"

// addSetting adds a patch for all machines to the checkout.
func (d *demo) addSetting() error {
	file := filepath.Join(d.path("fleet"), patchFile)
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(file, []byte("machine:\n  sysctls:\n    "+setting+": \""+wantedNow+"\"\n"), 0o644); err != nil {
		return err
	}
	return d.listPatch("all", "file: patches/sysctls.yaml")
}

// pushChange adds a setting, and then changes it.
func (d *demo) pushChange(ctx context.Context) error {
	if err := d.addSetting(); err != nil {
		return err
	}
	if err := d.applied(ctx, "Set "+setting+" = "+wantedNow, wantedNow); err != nil {
		return err
	}
	if err := d.edit(patchFile, wantedNow, wantedNext); err != nil {
		return err
	}
	return d.applied(ctx, "Set "+setting+" = "+wantedNext, wantedNext)
}

// applied pushes what is in the checkout and waits until every node runs it.
func (d *demo) applied(ctx context.Context, subject, want string) error {
	if err := d.validate(ctx); err != nil {
		return err
	}
	if err := d.push(ctx, subject); err != nil {
		return err
	}
	commit, err := d.head(ctx)
	if err != nil {
		return err
	}
	d.say("Pushed %.8s: %s", commit, subject)
	began := time.Now()
	if err := d.awaitCommit(ctx); err != nil {
		return err
	}
	if err := d.everyNodeRuns(ctx, want); err != nil {
		return fmt.Errorf("the commit was reported as a success: %w", err)
	}
	d.say("Every node runs it %s after the push", time.Since(began).Round(100*time.Millisecond))
	return nil
}

// mendDrift changes the setting on one node with an administrator's certificate, as someone in a hurry would. It is put back when the
// node has stored it too: until then the agent only tries it.
func (d *demo) mendDrift(ctx context.Context) error {
	victim := d.nodes[1]
	if err := d.meddle(ctx, victim); err != nil {
		return err
	}
	d.say("Set %s = %s directly on %s, bypassing Git", setting, meddled, victim.Name)
	began := time.Now()
	err := waitFor(ctx, changeLimit, "the drift repair", d.alive, func(ctx context.Context) error {
		got, err := d.settingOf(ctx, victim, config.PersistentID)
		if err == nil && got != wantedNext {
			err = fmt.Errorf("%s has stored %s=%q", victim.Name, setting, got)
		}
		return errors.Join(err, d.everyNodeRuns(ctx, wantedNext))
	})
	if err != nil {
		return err
	}
	d.say("%s is back to %s = %s after %s", victim.Name, setting, wantedNext, time.Since(began).Round(100*time.Millisecond))
	return waitFor(ctx, changeLimit, "the cluster to be Ready", d.alive, func(ctx context.Context) error { return d.allReady(ctx, "") })
}

// meddle changes the setting on a node, and sees it run there: what the agent puts back at once would not be found afterwards.
func (d *demo) meddle(ctx context.Context, victim talossim.NodeSpec) error {
	return d.node(ctx, victim.Address, func(ctx context.Context, c *client.Client) error {
		events := make(chan state.Event)
		active := resource.NewMetadata(config.NamespaceName, config.MachineConfigType, config.ActiveID, resource.VersionUndefined)
		if err := c.State().Watch(ctx, active, events); err != nil {
			return err
		}
		running, err := safe.StateGetByID[*config.MachineConfig](ctx, c.State(), config.ActiveID)
		if err != nil {
			return err
		}
		patch, err := configpatcher.LoadPatch([]byte("machine:\n  sysctls:\n    " + setting + ": \"" + meddled + "\"\n"))
		if err != nil {
			return err
		}
		changed, err := configpatcher.Apply(configpatcher.WithConfig(running.Provider()), []configpatcher.Patch{patch})
		if err != nil {
			return err
		}
		data, err := changed.Bytes()
		if err != nil {
			return err
		}
		if _, err := c.ApplyConfiguration(ctx, &machine.ApplyConfigurationRequest{Data: data, Mode: machine.ApplyConfigurationRequest_NO_REBOOT}); err != nil {
			return err
		}
		for {
			select {
			case event := <-events:
				if event.Error != nil {
					return event.Error
				}
				if found, ok := event.Resource.(*config.MachineConfig); ok && settingIn(found) == meddled {
					return nil
				}
			case <-ctx.Done():
				return fmt.Errorf("the manual change had no effect: %s never ran %s=%q: %w", victim.Name, setting, meddled, ctx.Err())
			}
		}
	})
}

// refuseChange pushes a revision that breaks a rule, sees it refused and the last good one kept, and takes it back.
func (d *demo) refuseChange(ctx context.Context) error {
	before, err := d.accepted("ApplyConfiguration")
	if err != nil {
		return err
	}
	good, err := d.head(ctx)
	if err != nil {
		return err
	}
	if err := d.edit("clusters/"+cluster+"/cluster.yaml", "\n    count: 3\n", "\n    count: 4\n"); err != nil {
		return err
	}
	if err := d.validate(ctx); err == nil {
		return errors.New("ichor validate accepted a control plane count of 4")
	}
	d.say("ichor validate rejects a control plane count of 4; pushing it anyway")
	if err := d.push(ctx, "Four control planes"); err != nil {
		return err
	}
	bad, err := d.head(ctx)
	if err != nil {
		return err
	}
	err = waitFor(ctx, changeLimit, "the refusal in the status", d.alive, func(ctx context.Context) error {
		status, err := d.status(ctx)
		switch {
		case err != nil:
			return err
		case status.Revision.Refused == nil || status.Revision.Refused.Commit != bad:
			return fmt.Errorf("revision %.8s is not refused yet", bad)
		case status.Revision.Applied != good:
			return fmt.Errorf("revision %.8s is applied, want %.8s", status.Revision.Applied, good)
		}
		d.say("The agent refused it and stays on %.8s: %s", good, strings.Join(status.Revision.Refused.Findings, "; "))
		return nil
	})
	if err != nil {
		return err
	}
	after, err := d.accepted("ApplyConfiguration")
	if err != nil {
		return err
	}
	if after != before {
		return fmt.Errorf("%d configs were sent for a refused revision", after-before)
	}
	return d.takeBack(ctx)
}

// takeBack corrects what was refused.
func (d *demo) takeBack(ctx context.Context) error {
	if err := d.edit("clusters/"+cluster+"/cluster.yaml", "\n    count: 4\n", "\n    count: 3\n"); err != nil {
		return err
	}
	if err := d.push(ctx, "Three control planes again"); err != nil {
		return err
	}
	commit, err := d.head(ctx)
	if err != nil {
		return err
	}
	d.say("Reverted the commit")
	return waitFor(ctx, changeLimit, "the corrected revision", d.alive, func(ctx context.Context) error {
		return d.allReady(ctx, commit)
	})
}
