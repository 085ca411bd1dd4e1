package model

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"ichor.maesh.dev/backup/keyspace"
	"ichor.maesh.dev/talos"
)

// An etcd without Data gains a key every growthPeriod, so that its snapshots can be told apart.
const (
	growthPeriod  = 7 * time.Minute
	growthSteps   = 6
	grownRevision = 100 * growthSteps
)

// Snapshots returns the contents of a growing etcd at each step.
var Snapshots = sync.OnceValue(func() (all [][]byte) {
	for step := range growthSteps {
		keys := map[string]string{}
		for n := range 20 + step {
			keys[fmt.Sprint("/registry/configmaps/default/", n)] = ""
		}
		all = append(all, NewSnapshot(keys, int64(100*(step+1))))
	}
	return all
})

// snapshot records the active alarms beside the keys, as etcd's database does.
func (e *Etcd) snapshot(now time.Time) []byte {
	if len(e.Alarms) == 0 {
		return e.contents(now)
	}
	return WithAlarms(e.contents(now), e.Alarms...)
}

// WithAlarms returns a snapshot that records the alarms.
func WithAlarms(snapshot []byte, alarms ...talos.EtcdAlarm) []byte {
	snapshot, err := withDatabase(snapshot, func(db *bbolt.DB) error {
		return db.Update(func(tx *bbolt.Tx) error {
			bucket, err := tx.CreateBucketIfNotExists([]byte("alarm"))
			if err != nil {
				return err
			}
			for _, alarm := range alarms {
				record := etcdserverpb.AlarmMember{MemberID: alarm.Member, Alarm: etcdserverpb.AlarmType(etcdserverpb.AlarmType_value[alarm.Kind])}
				key, err := record.Marshal()
				if err = errors.Join(err, bucket.Put(key, nil)); err != nil {
					return err
				}
			}
			return nil
		})
	})
	if err != nil {
		panic(err)
	}
	return snapshot
}

func (e *Etcd) contents(now time.Time) []byte {
	if e.Data != nil {
		return e.Data
	}
	return Snapshots()[min(int(now.Sub(e.Started)/growthPeriod), growthSteps-1)]
}

// Database returns the machine's database file: every write that its etcd has acknowledged, without
// a checksum. Damaged data has lost both of its meta pages.
func (m *Machine) Database() []byte {
	at := m.Etcd.Started
	if m.Etcd.lastWrite.After(at) {
		at = m.Etcd.lastWrite
	}
	snapshot := m.Etcd.snapshot(at)
	file := slices.Clone(snapshot[:len(snapshot)-sha256.Size])
	if m.DataDamaged {
		clear(file[:2*os.Getpagesize()])
	}
	return file
}

// DatabaseRevision returns the revision of the machine's etcd data, or zero if it has none that is intact.
func (m *Machine) DatabaseRevision() int64 {
	if m.Etcd == nil || m.DataDamaged || m.Etcd.Started.IsZero() {
		return 0
	}
	counts, _ := CountSnapshot(withChecksum(m.Database()))
	return counts.Revision
}

// Write replaces the contents of e.
func (e *Etcd) Write(keys map[string]string) {
	e.Revision = max(e.Revision, grownRevision) + int64(len(keys))
	e.Data = NewSnapshot(keys, e.Revision)
}

// Read returns the keys with a prefix in e.Data.
func (e *Etcd) Read(prefix string) (map[string]string, error) {
	keys := map[string]string{}
	_, err := withDatabase(e.Data, func(db *bbolt.DB) error {
		return db.View(func(tx *bbolt.Tx) error {
			return tx.Bucket([]byte("key")).ForEach(func(_, record []byte) error {
				var kv mvccpb.KeyValue
				err := kv.Unmarshal(record)
				if strings.HasPrefix(string(kv.Key), prefix) {
					keys[string(kv.Key)] = string(kv.Value)
				}
				return err
			})
		})
	})
	return keys, err
}

// NewSnapshot returns an etcd snapshot whose last key was written at the revision.
func NewSnapshot(keys map[string]string, revision int64) []byte {
	snapshot, err := withDatabase(withChecksum(nil), func(db *bbolt.DB) error {
		return db.Update(func(tx *bbolt.Tx) error {
			bucket, err := tx.CreateBucket([]byte("key"))
			if err != nil {
				return err
			}
			for n, name := range slices.Sorted(maps.Keys(keys)) {
				at := revision - int64(len(keys)-1-n)
				key := binary.BigEndian.AppendUint64(append(binary.BigEndian.AppendUint64(nil, uint64(at)), '_'), 0)
				kv := mvccpb.KeyValue{Key: []byte(name), Value: []byte(keys[name]), CreateRevision: at, ModRevision: at, Version: 1}
				record, err := kv.Marshal()
				if err = errors.Join(err, bucket.Put(key, record)); err != nil {
					return err
				}
			}
			_, err = tx.CreateBucket([]byte("meta"))
			return err
		})
	})
	if err != nil {
		panic(err)
	}
	return snapshot
}

// CountSnapshot verifies a snapshot and counts its keys.
func CountSnapshot(snapshot []byte) (counts keyspace.Counts, err error) {
	_, err = withDatabase(snapshot, func(db *bbolt.DB) error { counts, err = keyspace.Count(db); return err })
	return counts, err
}

func withChecksum(data []byte) []byte {
	sum := sha256.Sum256(data)
	return slices.Concat(data, sum[:])
}

// withDatabase opens a copy of a snapshot and returns the snapshot as use left it.
func withDatabase(snapshot []byte, use func(*bbolt.DB) error) ([]byte, error) {
	data := snapshot[:max(0, len(snapshot)-sha256.Size)]
	if !bytes.Equal(snapshot, withChecksum(data)) {
		return nil, fmt.Errorf("expected sha256 %x, got %x", snapshot[len(data):], sha256.Sum256(data))
	}
	file, err := os.CreateTemp("", "model-snapshot-")
	if err != nil {
		return nil, err
	}
	defer os.Remove(file.Name())
	_, err = file.Write(data)
	if err = errors.Join(err, file.Close()); err != nil {
		return nil, err
	}
	db, err := bbolt.Open(file.Name(), 0o600, &bbolt.Options{NoSync: true, NoGrowSync: true})
	if err != nil {
		return nil, err
	}
	if err := errors.Join(use(db), db.Close()); err != nil {
		return nil, err
	}
	data, err = os.ReadFile(file.Name())
	return withChecksum(data), err
}
