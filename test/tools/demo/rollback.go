package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"
)

const mistypedFlag = "inline: {apiVersion: v1alpha1, kind: KubeAPIServerConfig, extraArgs: {event-tll: 2h}}"

// rollBackBadChange pushes a commit that is valid but crashes the API server, and waits for its rollback.
func (d *demo) rollBackBadChange(ctx context.Context) error {
	servers, err := d.apiServers(ctx)
	if err != nil {
		return err
	}
	if err := d.listPatch("controlPlane", mistypedFlag); err != nil {
		return err
	}
	if err := d.push(ctx, "Keep events for two hours"); err != nil {
		return err
	}
	d.say("Pushed an API server flag with a typo: --event-tll instead of --event-ttl")

	var failed []string
	atMostOneFailed := func() error {
		if len(failed) > 1 {
			return fmt.Errorf("the API servers of %s went down", strings.Join(failed, " and "))
		}
		return d.alive()
	}
	err = waitFor(ctx, changeLimit, "the rollback", atMostOneFailed, func(ctx context.Context) error {
		var down error
		for name, server := range servers {
			err := server.Discovery().RESTClient().Get().AbsPath("/readyz").Do(ctx).Error()
			if err != nil && !slices.Contains(failed, name) {
				failed = append(failed, name)
				d.say("The API server of %s is down", name)
			}
			down = errors.Join(down, err)
		}
		if down != nil || len(failed) != 1 {
			return errors.Join(down, fmt.Errorf("%d API servers have gone down", len(failed)))
		}
		return d.rolloutStoppedAt(ctx, failed[0])
	})
	if err != nil {
		return err
	}
	d.say("%s was rolled back and is ready again; the other two API servers stayed ready", failed[0])
	return nil
}

// stopBadChange sees a bad commit fail, and then reverts it.
func (d *demo) stopBadChange(ctx context.Context) error {
	if err := d.rollBackBadChange(ctx); err != nil {
		return err
	}
	if err := d.awaitCommit(ctx); err == nil || !strings.Contains(err.Error(), "RolloutStopped") {
		return errors.Join(errors.New("the commit was not reported as failed"), err)
	}
	d.say("It exits 1: the commit has failed")

	if _, err := output(ctx, d.path("fleet"), "git", "revert", "--no-commit", "HEAD"); err != nil {
		return err
	}
	return d.applied(ctx, "Revert the mistyped flag", wantedNext)
}

// rolloutStoppedAt returns nil once the status blames the API server of a machine.
func (d *demo) rolloutStoppedAt(ctx context.Context, name string) error {
	status, err := d.status(ctx)
	if err != nil {
		return err
	}
	for _, m := range status.Machines {
		if m.Name == name && m.Reason == "RolloutStopped" && strings.Contains(m.Message, "kube-apiserver") {
			d.said[m.Name] = m.Reason
			d.say("%-5s %-20s %s", m.Name, m.Reason, m.Message)
			return nil
		}
	}
	return fmt.Errorf("%s: %s", status.Reason, status.Message)
}

// apiServers returns a client of each control plane's own API server, by machine name.
func (d *demo) apiServers(ctx context.Context) (map[string]kubernetes.Interface, error) {
	data, err := d.ichor(ctx, "kubeconfig", cluster, "--fleet", d.path("fleet"), "--age-identity", d.path("age.key"), "--user", "demo")
	if err != nil {
		return nil, err
	}
	config, err := clientcmd.RESTConfigFromKubeConfig(data)
	if err != nil {
		return nil, err
	}
	servers := map[string]kubernetes.Interface{}
	for _, n := range d.nodes[:3] {
		config.Host = "https://" + n.Address + ":6443"
		if servers[n.Name], err = kubernetes.NewForConfig(config); err != nil {
			return nil, err
		}
	}
	return servers, nil
}
