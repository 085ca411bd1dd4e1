package revision

import (
	"bytes"
	"encoding/json"
	"fmt"
	"path"
	"strings"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"go.etcd.io/etcd/server/v3/storage/schema"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/kube/storage"
)

// maxInventory bounds the inventory's share of the child's answer, in bytes.
const maxInventory = 2 << 20

// inventoryOf reads where the snapshot's cluster kept data on its Nodes. An object that cannot be
// read makes the inventory unknown, and never the snapshot unusable.
func inventoryOf(db *bbolt.DB, nodes []string) storage.Inventory {
	inv := storage.Inventory{Source: storage.FromSnapshot, Nodes: nodes}
	if err := db.View(func(tx *bbolt.Tx) error { return addObjects(tx.Bucket(schema.Key.Name()), &inv) }); err != nil {
		return storage.Unread("%.500s", err)
	}
	if encoded, err := json.Marshal(inv); err != nil || len(encoded) > maxInventory {
		return storage.Unread("the snapshot has too many volumes to list")
	}
	return inv
}

// addObjects walks from the newest entry to the oldest, so the first entry of a key is its last state.
func addObjects(keys *bbolt.Bucket, inv *storage.Inventory) error {
	seen := map[string]bool{}
	cursor := keys.Cursor()
	for revision, record := cursor.Last(); revision != nil; revision, record = cursor.Prev() {
		// The key is the start of a record. This test avoids a copy of every other value.
		head := record[:min(len(record), 64)]
		kind := kindOf(head)
		if kind == nil {
			continue
		}
		var entry mvccpb.KeyValue
		if err := entry.Unmarshal(record); err != nil {
			return fmt.Errorf("cannot read an entry of the snapshot: %w", err)
		}
		key := string(entry.Key)
		if seen[key] || !strings.HasPrefix(key, kind.KeyPrefix) || !strings.HasPrefix(path.Base(key), kind.NamePrefix) {
			continue
		}
		seen[key] = true
		if mvcc.IsTombstone(revision) {
			continue
		}
		if err := kind.Add(inv, entry.Value); err != nil {
			return fmt.Errorf("%s in the snapshot is encrypted or invalid", key) // The error may quote the value.
		}
	}
	return nil
}

func kindOf(head []byte) *storage.Kind {
	return xslices.Find(storage.Kinds, func(k storage.Kind) bool { return bytes.Contains(head, []byte(k.KeyPrefix)) })
}
