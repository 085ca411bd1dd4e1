package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/clustercopy"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/snapshots"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
)

// copyFiles stores a cluster's files as an agent would: "copyfiles FLEET CLUSTER IDENTITY ROOT COMMIT [succeeded]".
func copyFiles(ts *testscript.TestScript, _ bool, args []string) {
	ctx, cluster := context.Background(), args[1]
	root := ts.MkAbs(args[3])
	source, err := snapshots.Load(snapshots.Options{Dir: ts.MkAbs(args[0]), Cluster: cluster, IdentityFiles: []string{ts.MkAbs(args[2])}, From: root})
	ts.Check(err)
	ts.Check(os.MkdirAll(filepath.Join(root, cluster), 0o700))
	destination, err := backup.OpenDirectory(root, cluster, source.Owner)
	ts.Check(err)
	defer destination.Close()
	files, err := clustercopy.Collect(source.Fleet, cluster)
	ts.Check(err)
	files.Origin = clustercopy.Origin{Commit: args[4], Committed: time.Date(2026, 11, 29, 10, 0, 0, 0, time.UTC)}
	succeeded := len(args) > 5
	ts.Check(destination.SwapFilesRecord(ctx, func(last *clustercopy.Record) (clustercopy.Record, error) {
		record := clustercopy.Record{Applied: files.Version(), Successful: files.Version(), Snapshot: backup.ObjectName(files.Committed)}
		if !succeeded {
			record.Successful = last.Successful
		}
		return record, nil
	}))
	ts.Check(destination.StoreFiles(ctx, files, source.Identities))
	if succeeded {
		ts.Check(destination.StoreFilesAt(ctx, clustercopy.SuccessfulKey, files, source.Identities))
	}
	index := fmt.Appendf(nil, `{"schemaVersion":1,"clusterID":%q,"snapshots":[{"name":%q}]}`, source.Owner.ClusterID, backup.ObjectName(files.Committed))
	index, err = statefile.EncodeRecord(source.Owner.Sealer, cluster+"/etcd-index.json", 1, objectstore.NewNonce(), index)
	ts.Check(err)
	ts.Check(os.WriteFile(root+"/"+cluster+"/etcd-index.json", index, 0o600))
}
