package revision

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"time"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/server/v3/storage/schema"

	"ichor.maesh.dev/backup/internal/childprocess"
)

const (
	sampleWork = "sampling of a snapshot's Secrets"
	// maxSamples and maxSampleSize bound the child's answer. Talos's own bootstrap token is far smaller.
	maxSamples, maxSampleSize = 8, 32 << 10
)

// keyPrefix matches how the API server names the provider and the key of an encrypted value. It
// omits KMS, whose keys are never in a secrets bundle.
var keyPrefix = regexp.MustCompile(`^k8s:enc:(secretbox|aescbc|aesgcm):v1:[^:]{1,64}:`)

// EncryptedSecrets returns the newest small Kubernetes Secret of each encryption key in a snapshot
// file, as stored. It fails as [Look] does, but does not verify the trailer.
func EncryptedSecrets(ctx context.Context, path string) ([][]byte, error) {
	var samples [][]byte
	err := childprocess.Run(ctx, sampleWork, order{From: path}, &samples)
	if failed, ok := errors.AsType[*childprocess.FailedError](err); ok {
		return nil, &BadError{failed.Problem}
	}
	return samples, err
}

func sampleSecrets(path string) ([][]byte, error) {
	db, err := bbolt.Open(path, 0o400, &bbolt.Options{ReadOnly: true, Timeout: time.Second})
	if err != nil {
		return nil, fmt.Errorf("opening its database: %w", err)
	}
	samples := map[string][]byte{}
	err = db.View(func(tx *bbolt.Tx) error {
		keys := tx.Bucket(schema.Key.Name())
		if keys == nil {
			return errors.New("the database has no etcd key space")
		}
		cursor := keys.Cursor()
		for k, v := cursor.Last(); k != nil && len(samples) < maxSamples; k, v = cursor.Prev() {
			var entry mvccpb.KeyValue
			if len(v) > maxSampleSize || entry.Unmarshal(v) != nil || !bytes.HasPrefix(entry.Key, []byte("/registry/secrets/")) {
				continue
			}
			if key := string(keyPrefix.Find(entry.Value)); key != "" && samples[key] == nil {
				samples[key] = bytes.Clone(entry.Value)
			}
		}
		return nil
	})
	return slices.Collect(maps.Values(samples)), errors.Join(err, db.Close())
}
