package reconcile_test

import (
	"context"
	"fmt"
	"log"
	"log/slog"

	"k8s.io/utils/clock"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/drill"
	"ichor.maesh.dev/backup/keeper"
	"ichor.maesh.dev/backup/revision"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/validate"
)

// This program reconciles the repository in the directory fleet once, with the age identity in age.key.
// Its backups go below the directory backups.
func ExampleLoadIdentities() {
	// Drills and restores start this program again.
	drill.RunIfChild()
	revision.RunIfChild()

	identities, err := reconcile.LoadIdentities("age.key")
	check(err)
	validator, err := validate.New()
	check(err)
	source, err := gitsource.Open(gitsource.Config{URL: "fleet", Cache: "cache"}, clock.RealClock{})
	check(err)
	defer source.Close()
	store, err := statefile.OpenFolder("state", statefile.FolderOptions{})
	check(err)
	defer store.Close()
	writer := statefile.NewNonce()
	lease, err := statefile.NewLease(store, statefile.LeaseOptions{Holder: writer, Clock: clock.RealClock{}})
	check(err)
	spool, err := backup.OpenSpool("spool")
	check(err)
	places := &keeper.Places{Identities: identities, StateLocation: store.Location(), Root: "backups"}

	agent := reconcile.New(reconcile.Config{
		Source:     source,
		Validator:  validator,
		Identities: identities,
		Leases:     []reconcile.ShardLease{lease},
		Mark:       statefile.LocationHash(store),
		OpenState: func(cluster string, bundle *talos.Bundle) (reconcile.StateStore, error) {
			material := bundle.SealingMaterial()
			sealer, err := statefile.NewSealer(material.ClusterID, material.EncryptionSecret, "")
			if err != nil {
				return nil, err
			}
			return statefile.OpenCluster(store, statefile.Options{Name: cluster, Sealer: sealer, WriterID: writer, Clock: clock.RealClock{}})
		},
		OpenNodes: func(bundle *talos.Bundle) reconcile.Nodes {
			return reconcile.TalosNodes(talos.NewClient(bundle, talos.ClientOptions{}))
		},
		OpenKubernetes: reconcile.OpenKubernetes(clock.RealClock{}.Now),
		Backups:        &reconcile.Backups{Opener: places, Spool: spool, Limits: keeper.NewLimits(1)},
		Clock:          clock.RealClock{},
		Clocks:         statefile.SystemClocks(),
		Log:            slog.Default(),
	})
	report, err := agent.Once(context.Background())
	check(err)
	for _, cluster := range report.Clusters {
		fmt.Println(cluster.Name, cluster.Ready.Reason)
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
