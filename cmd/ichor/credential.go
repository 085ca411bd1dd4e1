package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/secretfile"
	"ichor.maesh.dev/cmd/ichor/internal/screen"
	"ichor.maesh.dev/internal/file/wholefile"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/network/nodeproxy"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/bundles"
	"ichor.maesh.dev/talos/secretbundle"
)

// openCluster returns a cluster of a checkout and the bundle that issues a credential of an authority.
func (a *app) openCluster(cmd *cobra.Command, folder, name string, files []string, nextCA bool, authority secretbundle.Authority) (*schema.Fleet, *schema.TalosCluster, *secretbundle.Bundle, error) {
	identities, err := sealed.LoadIdentities(files...)
	if err != nil {
		return nil, nil, nil, failure.New(err, "")
	}
	fleet, _ := loadTree(folder, a.paths...)
	cluster := fleet.Cluster(name)
	if cluster == nil {
		return nil, nil, nil, failure.New(fmt.Errorf("%s contains no valid TalosCluster %s", folder, a.clean(name)), "set --fleet to a checkout, or run "+
			"'ichor validate' to find errors")
	}
	if err := access.CheckProxy(cmd.Context(), fleet); err != nil {
		return nil, nil, nil, err
	}
	bundle, err := decryptBundle(fleet, cluster, identities)
	if err != nil {
		return nil, nil, nil, failure.New(err, "")
	}
	if id := schema.ClusterID(bundle.ClusterID()); id != cluster.Spec.ID {
		return nil, nil, nil, failure.Refuse(fmt.Errorf("the secrets bundle belongs to cluster %s, but %s has spec.id: %s", id, cluster.Source.File, a.clean(cluster.Spec.ID)),
			"restore this cluster's bundle from the Git history, or correct spec.id if the cluster never ran")
	}
	bundle, nextErr := bundles.WithNext(bundle, fleet, cluster, identities)
	switch rotating := bundle.Rotation().Authority == authority; {
	case nextCA && !rotating:
		return nil, nil, nil, failure.Refuse(cmp.Or(nextErr, fmt.Errorf("%s has no next %s CA", a.clean(name), authority.Title())), "omit --next-ca")
	case nextCA:
		bundle = bundle.At(secretbundle.CAIssue)
	case rotating && !cmd.Flags().Changed("next-ca"):
		bundle = a.bundleInUse(nodeproxy.Select(cmd.Context(), name), fleet.MachinesOf(name), bundle)
	}
	return fleet, cluster, bundle, nil
}

// bundleInUse asks the control planes how far a rotation has come, which Git does not record.
func (a *app) bundleInUse(ctx context.Context, machines []*schema.TalosMachine, declared *secretbundle.Bundle) *secretbundle.Bundle {
	client := talos.NewClient(declared, talos.ClientOptions{Clock: a.clock, ReadOnly: true})
	defer func() { _ = client.Close() }()
	var targets []talos.Target
	for _, m := range machines {
		if m.Spec.Role == schema.RoleControlPlane && m.Spec.Approved {
			targets = append(targets, talos.Target{Name: m.Metadata.Name, Endpoint: m.Spec.Endpoint})
		}
	}
	rotation := declared.Rotation()
	ca := rotation.Authority.Title()
	stage, shown := bundles.ShownStage(rotation, reconcile.Observe(ctx, client, targets, core.DefaultTiming()))
	switch {
	case !shown:
		fmt.Fprintf(a.err, "warning: no control plane reports which %s CA is in use, so this uses the current one; if the rotation has completed, add --next-ca\n", ca)
		return declared
	case stage >= secretbundle.CAIssue:
		fmt.Fprintf(a.err, "Using the %s CA of the next secrets bundle, to which the control planes have switched\n", ca)
	default:
		fmt.Fprintf(a.err, "warning: this uses the current %s CA, and stops working when the rotation revokes it\n", ca)
	}
	return declared.At(stage)
}

// credential is a text that holds a key, and where it goes.
type credential struct {
	out, what, cluster string
	// life is zero if the text holds no key.
	life time.Duration
	text []byte
	// public is set if the text holds no secret at all, so that it may be committed.
	public bool
	// replaces says whether an older file may be replaced: it is of the same kind, and of the cluster alone. merge says what to
	// do where it may not.
	replaces func(old []byte, cluster string) bool
	merge    string
}

func (c credential) save(replace bool) error {
	if c.public {
		return wholefile.Save(c.out, c.text, 0o600, replace)
	}
	return secretfile.Write(c.out, replace, secretfile.Bytes(c.text))
}

// keyNeedsFile refuses to print a key to a terminal, before anything is asked or opened.
func (a *app) keyNeedsFile(out, what string) error {
	if out == "" && a.printsToTerminal() {
		alternative := ""
		if what == "kubeconfig" {
			alternative = ", or --merge"
		}
		return failure.New(fmt.Errorf("refusing to print a %s to a terminal, because it contains a private key", what), "set --out FILE"+alternative)
	}
	return nil
}

func (a *app) printsToTerminal() bool {
	return screen.SizeOf(a.out) != nil
}

// writeCredential prints it, or replaces an older one of the same cluster, and no other file.
func (a *app) writeCredential(c credential) error {
	if c.out == "" && c.public {
		_, err := a.data().Write(c.text)
		return err
	}
	if c.out == "" {
		return secretfile.Print(a.data(), secretfile.Bytes(c.text))
	}
	old, err := readAtMost(c.out, maxSecretFile) // a pipe would be waited for
	if err == nil && !c.replaces(old, c.cluster) {
		return failure.Refuse(fmt.Errorf("%s already exists and is not a %s for %s only", c.out, c.what, a.clean(c.cluster)), "write to another file, "+c.merge)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return failure.New(fmt.Errorf("cannot read %s: %w", c.out, err), "write to another file")
	}
	if err := c.save(err == nil); err != nil {
		return failure.New(fmt.Errorf("writing %s: %w", c.out, err), "")
	}
	if c.life == 0 {
		fmt.Fprintf(a.err, "Wrote %s, which holds no key and does not expire\n", a.clean(c.out))
		return nil
	}
	fmt.Fprintf(a.err, "%s expires at %s\n", a.clean(c.out), a.clock.Now().Add(c.life).UTC().Format(time.RFC3339))
	return nil
}
