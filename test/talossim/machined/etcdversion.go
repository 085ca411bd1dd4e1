package machined

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	etcdconfig "github.com/siderolabs/talos/pkg/machinery/config/types/etcd"
	"go.etcd.io/bbolt"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"golang.org/x/mod/semver"

	"ichor.maesh.dev/talos/machineconfig/talosrelease"
	"ichor.maesh.dev/test/talossim/member"
	"ichor.maesh.dev/test/talossim/world"
)

// Every member is the same embedded etcd 3.6. The versions that it reports are labels.
const (
	storage36 = "3.6.0"
	storage37 = "3.7.0"
	// storageMark exists in the data of a member whose storage version is 3.7.
	storageMark = etcdDataPath + "/member/storage-3.7"
)

// etcdImage returns the image that etcd starts with under the active config.
func (m *Machine) etcdImage() string {
	if etcd := m.conf.current().RawV1Alpha1().ClusterConfig.EtcdConfig; etcd != nil && etcd.ContainerImage != "" {
		return etcd.ContainerImage
	}
	if member, ok := m.conf.current().EtcdMemberConfig().(*etcdconfig.EtcdMemberConfigV1Alpha1); ok && member.MemberImage != "" {
		return member.MemberImage
	}
	defaults, _ := talosrelease.DefaultImages(m.release.Version)
	return defaults.Etcd
}

func (m *Machine) etcdBinary() string { return strings.TrimPrefix(m.image(m.etcdImage()).Version, "v") }

func reads37(binary string) bool { return semver.Compare("v"+binary, "v3.7") >= 0 }

// announceVersion returns an error if the binary is too old for its data or for the cluster that
// it joins.
func (e *etcdService) announceVersion() error {
	versions, self := &e.m.cfg.World.Versions, member.PeerURL(e.m.cfg.Address)
	version := world.EtcdVersion{Binary: e.binary, Storage: storage36}
	if e.m.volumes.exists(storageMark) {
		version.Storage = storage37
	}
	versions.SetEtcd(self, version)
	raised := version.Storage == storage37
	for entry := range strings.SplitSeq(e.initialCluster, ",") {
		_, peer, _ := strings.Cut(entry, "=")
		raised = raised || versions.Etcd(peer).Storage == storage37
	}
	if raised && !reads37(e.binary) {
		return fmt.Errorf("etcd %s cannot read storage version %s", e.binary, storage37)
	}
	return nil
}

// etcdVersion returns the local member's versions. It first raises the storage version if every
// member runs 3.7.
func (m *Machine) etcdVersion(ctx context.Context, local *clientv3.Client) world.EtcdVersion {
	versions, self := &m.cfg.World.Versions, member.PeerURL(m.cfg.Address)
	version := versions.Etcd(self)
	if version.Storage == storage37 || !reads37(version.Binary) {
		return version
	}
	list, err := local.MemberList(ctx, clientv3.WithSerializable())
	if err != nil {
		return version
	}
	for _, peer := range list.Members {
		if !reads37(versions.Etcd(peer.PeerURLs[0]).Binary) {
			return version
		}
	}
	if os.WriteFile(m.volumes.path(storageMark), nil, 0o600) == nil {
		version.Storage = storage37
		versions.SetEtcd(self, version)
	}
	return version
}

// labelSnapshot returns a snapshot with the storage version 3.7 and a new checksum.
func (m *Machine) labelSnapshot(snapshot io.Reader) ([]byte, error) {
	file, err := os.CreateTemp(m.cfg.Store.dir, "snapshot")
	if err != nil {
		return nil, err
	}
	defer os.Remove(file.Name()) //nolint:errcheck // a temporary file
	size, err := io.Copy(file, snapshot)
	if err := errors.Join(err, file.Truncate(size-sha256.Size), file.Close()); err != nil {
		return nil, err
	}
	if _, err := swapStorageVersion(file.Name(), storage37); err != nil {
		return nil, err
	}
	data, err := os.ReadFile(file.Name())
	sum := sha256.Sum256(data)
	return append(data, sum[:]...), err
}

// unlabelRestored moves a restored database's storage version to storageMark, so that the
// embedded etcd can open it.
func (m *Machine) unlabelRestored() error {
	was, err := swapStorageVersion(m.volumes.path(etcdDataPath+"/member/snap/db"), storage36)
	if err != nil || was != storage37 {
		return err
	}
	return os.WriteFile(m.volumes.path(storageMark), nil, 0o600)
}

func swapStorageVersion(path, version string) (was string, err error) {
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoSync: true, NoGrowSync: true})
	if err != nil {
		return "", err
	}
	err = db.Update(func(tx *bbolt.Tx) error {
		meta := tx.Bucket(schema.Meta.Name())
		was = string(meta.Get(schema.MetaStorageVersionName))
		return meta.Put(schema.MetaStorageVersionName, []byte(version))
	})
	return was, errors.Join(err, db.Close())
}
