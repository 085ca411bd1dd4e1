package cli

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

// OpenCluster returns a cluster of a checkout and the bundle that issues a credential of an authority.
func (a *App) OpenCluster(cmd *cobra.Command, folder, name string, files []string, nextCA bool, authority secretbundle.Authority) (*schema.Fleet, *schema.TalosCluster, *secretbundle.Bundle, error) {
	identities, err := sealed.LoadIdentities(files...)
	if err != nil {
		return nil, nil, nil, failure.New(err, "")
	}
	fleet, _ := LoadTree(folder, a.Paths...)
	cluster := fleet.Cluster(name)
	if cluster == nil {
		return nil, nil, nil, failure.New(fmt.Errorf("%s contains no valid TalosCluster %s", folder, a.Clean(name)), "set --fleet to a checkout, or run "+
			"'ichor validate' to find errors")
	}
	if err := access.CheckProxy(cmd.Context(), fleet); err != nil {
		return nil, nil, nil, err
	}
	bundle, err := DecryptBundle(fleet, cluster, identities)
	if err != nil {
		return nil, nil, nil, failure.New(err, "")
	}
	if id := schema.ClusterID(bundle.ClusterID()); id != cluster.Spec.ID {
		return nil, nil, nil, failure.Refuse(fmt.Errorf("the secrets bundle belongs to cluster %s, but %s has spec.id: %s", id, cluster.Source.File, a.Clean(cluster.Spec.ID)),
			"restore this cluster's bundle from the Git history, or correct spec.id if the cluster never ran")
	}
	bundle, nextErr := bundles.WithNext(bundle, fleet, cluster, identities)
	switch rotating := bundle.Rotation().Authority == authority; {
	case nextCA && !rotating:
		return nil, nil, nil, failure.Refuse(cmp.Or(nextErr, fmt.Errorf("%s has no next %s CA", a.Clean(name), authority.Title())), "omit --next-ca")
	case nextCA:
		bundle = bundle.At(secretbundle.CAIssue)
	case rotating && !cmd.Flags().Changed("next-ca"):
		bundle = a.BundleInUse(nodeproxy.Select(cmd.Context(), name), fleet.MachinesOf(name), bundle)
	}
	return fleet, cluster, bundle, nil
}

// BundleInUse asks the control planes how far a rotation has come, which Git does not record.
func (a *App) BundleInUse(ctx context.Context, machines []*schema.TalosMachine, declared *secretbundle.Bundle) *secretbundle.Bundle {
	client := talos.NewClient(declared, talos.ClientOptions{Clock: a.Clock, ReadOnly: true})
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
		fmt.Fprintf(a.Err, "warning: no control plane reports which %s CA is in use, so this uses the current one; if the rotation has completed, add --next-ca\n", ca)
		return declared
	case stage >= secretbundle.CAIssue:
		fmt.Fprintf(a.Err, "Using the %s CA of the next secrets bundle, to which the control planes have switched\n", ca)
	default:
		fmt.Fprintf(a.Err, "warning: this uses the current %s CA, and stops working when the rotation revokes it\n", ca)
	}
	return declared.At(stage)
}

// Credential is a text that holds a key, and where it goes.
type Credential struct {
	Out, What, Cluster string
	// Life is zero if the text holds no key.
	Life time.Duration
	Text []byte
	// Public is set if the text holds no secret at all, so that it may be committed.
	Public bool
	// Replaces says whether an older file may be replaced: it is of the same kind, and of the cluster alone. merge says what to
	// do where it may not.
	Replaces func(old []byte, cluster string) bool
	Merge    string
}

func (c Credential) save(replace bool) error {
	if c.Public {
		return wholefile.Save(c.Out, c.Text, 0o600, replace)
	}
	return secretfile.Write(c.Out, replace, secretfile.Bytes(c.Text))
}

// KeyNeedsFile refuses to print a key to a terminal, before anything is asked or opened.
func (a *App) KeyNeedsFile(out, what string) error {
	if out == "" && a.PrintsToTerminal() {
		alternative := ""
		if what == "kubeconfig" {
			alternative = ", or --merge"
		}
		return failure.New(fmt.Errorf("refusing to print a %s to a terminal, because it contains a private key", what), "set --out FILE"+alternative)
	}
	return nil
}

func (a *App) PrintsToTerminal() bool {
	return screen.SizeOf(a.Out) != nil
}

// WriteCredential prints it, or replaces an older one of the same cluster, and no other file.
func (a *App) WriteCredential(c Credential) error {
	if c.Out == "" && c.Public {
		_, err := a.Data().Write(c.Text)
		return err
	}
	if c.Out == "" {
		return secretfile.Print(a.Data(), secretfile.Bytes(c.Text))
	}
	old, err := ReadAtMost(c.Out, MaxSecretFile) // a pipe would be waited for
	if err == nil && !c.Replaces(old, c.Cluster) {
		return failure.Refuse(fmt.Errorf("%s already exists and is not a %s for %s only", c.Out, c.What, a.Clean(c.Cluster)), "write to another file, "+c.Merge)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return failure.New(fmt.Errorf("cannot read %s: %w", c.Out, err), "write to another file")
	}
	if err := c.save(err == nil); err != nil {
		return failure.New(fmt.Errorf("writing %s: %w", c.Out, err), "")
	}
	if c.Life == 0 {
		fmt.Fprintf(a.Err, "Wrote %s, which holds no key and does not expire\n", a.Clean(c.Out))
		return nil
	}
	fmt.Fprintf(a.Err, "%s expires at %s\n", a.Clean(c.Out), a.Clock.Now().Add(c.Life).UTC().Format(time.RFC3339))
	return nil
}

// DecryptBundle decrypts the secrets bundle of a cluster.
func DecryptBundle(fleet *schema.Fleet, cluster *schema.TalosCluster, identities *sealed.Identities) (*secretbundle.Bundle, error) {
	file, data, err := fleet.ReadRef(cluster.Source.File, cluster.Spec.Secrets)
	if err != nil {
		return nil, err
	}
	plain, _, err := identities.Open(file, data)
	if err != nil {
		return nil, err
	}
	return secretbundle.Load(plain)
}
