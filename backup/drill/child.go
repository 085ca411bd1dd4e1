package drill

import (
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/etcdutl/v3/snapshot"
	"go.uber.org/zap"

	"ichor.maesh.dev/backup/internal/childprocess"
	"ichor.maesh.dev/backup/keyspace"
)

// work is what a child is started for.
const work = "drill"

// order is what a child is to do: restore the snapshot File into Dir, and count.
type order struct {
	File string `json:"file"`
	Dir  string `json:"dir"`
}

// RunIfChild runs the requested task and exits if this package started the process as a child.
// Otherwise it returns immediately. Call it at the start of main.
func RunIfChild() {
	childprocess.RunIfChild(work, func(encoded []byte) (any, error) {
		var asked order
		if err := json.Unmarshal(encoded, &asked); err != nil {
			return nil, fmt.Errorf("cannot parse the request: %w", err)
		}
		return restore(asked)
	})
}

// restore makes a data folder as `etcdutl snapshot restore` would, which checks the trailer, and counts what is in it.
func restore(asked order) (keyspace.Counts, error) {
	const peer = "http://127.0.0.1:2380" // nothing listens there: the folder is never served
	err := snapshot.NewV3(zap.NewNop()).Restore(snapshot.RestoreConfig{
		SnapshotPath: asked.File, Name: "drill", OutputDataDir: asked.Dir, PeerURLs: []string{peer}, InitialCluster: "drill=" + peer, InitialClusterToken: "drill",
	})
	if err != nil {
		return keyspace.Counts{}, fmt.Errorf("etcd cannot restore it: %w", err)
	}
	db, err := bbolt.Open(filepath.Join(asked.Dir, "member", "snap", "db"), 0o400, &bbolt.Options{ReadOnly: true, Timeout: time.Second})
	if err != nil {
		return keyspace.Counts{}, fmt.Errorf("opening the restored database: %w", err)
	}
	counts, err := keyspace.Count(db)
	return counts, errors.Join(err, db.Close())
}
