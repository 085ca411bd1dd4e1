package reconcile

import (
	"log/slog"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/keeper"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/internal/testing/fleettest"
	"ichor.maesh.dev/reconcile/internal/revisions"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// No outside program can make a scrubber.
func TestNew_HidesSecretsWithoutAScrubber(t *testing.T) {
	key, bundle := fleettest.NewKey(), fleettest.Bundle()
	var logged strings.Builder
	w := newWorker(New(Config{Log: slog.New(slog.NewTextHandler(&logged, nil)),
		Identities: func() (*sealed.Identities, error) { return key.Identities, nil },
		OpenState:  func(string, *talos.Bundle) (StateStore, error) { return nil, nil },
	}), "prod")
	fleet, problems := schema.Load(fstest.MapFS{
		"cluster.yaml": {Data: []byte(fleettest.Cluster("prod", fleettest.ID(bundle), "10.0.0.1", 1))},
		"secrets.age":  {Data: []byte(key.EncryptBundle(bundle))},
	}, []string{"."})
	require.Empty(t, problems)
	require.NoError(t, w.secrets.open(revisions.NewContents(&gitsource.Revision{}, fleet, nil)))

	secret := bundle.SealingMaterial().ClusterSecret
	w.log.Warn("call failed", "problem", "the node said "+secret)
	require.Contains(t, logged.String(), "the node said")
	require.NotContains(t, logged.String(), secret)
}

func TestNew_HidesTheBackupKeysWithoutAScrubber(t *testing.T) {
	const secret = "made-up-secret-access-key-0123456789"
	identities := func() (*sealed.Identities, error) { return fleettest.NewKey().Identities, nil }
	places := &keeper.Places{Identities: identities, StateLocation: "file:///state",
		Own:  []statefile.StoreURL{{Bucket: "backups", Prefix: "prod"}},
		Keys: &statefile.S3Credentials{AccessKeyID: "id", SecretAccessKey: secret}}
	var logged strings.Builder
	a := New(Config{Log: slog.New(slog.NewTextHandler(&logged, nil)), Identities: identities, Backups: &Backups{Opener: places}})

	material := fleettest.Bundle().SealingMaterial()
	owner, err := backup.NewOwner(material.ClusterID, material.ClusterSecret, material.EncryptionSecret)
	require.NoError(t, err)
	document := &schema.TalosEtcdBackup{}
	document.Spec.Destination.S3 = &schema.S3Destination{Endpoint: "https://127.0.0.1:1", Region: "r", Bucket: "backups", Prefix: "prod"}
	place, err := a.backups.Opener.Open(t.Context(), &schema.Fleet{}, document, owner)
	require.NoError(t, err)
	defer func() { require.NoError(t, place.Close()) }()

	a.log.Warn("backup failed", "problem", "the server said "+secret)
	require.Contains(t, logged.String(), "the server said")
	require.NotContains(t, logged.String(), secret)
}
