// Package keyspace counts the contents of an etcd database. Use it only in a child process, because
// bbolt can crash on a corrupt page.
package keyspace

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/maphash"
	"math"
	"regexp"
	"slices"
	"strings"

	"go.etcd.io/bbolt"
	"golang.org/x/mod/semver"
)

const (
	keySpace        = "key"
	revisionKeySize = 17
	tombstone       = 't'
	// setSize is how many keys are remembered at a time, at some 40 bytes each. A key space with more entries is walked once for each such
	// share of it.
	setSize = 400_000
	// mostNodes and longestNode bound what is kept of a database that holds anything.
	mostNodes, longestNode = 5_000, 253
	nodePrefix             = "/registry/minions/"
	apiServerPrefix        = "/registry/pods/kube-system/kube-apiserver-"
)

// apiServerImage finds the release in a pod that is encoded as protobuf or JSON.
var apiServerImage = regexp.MustCompile(`kube-apiserver[a-z0-9-]*:(v1\.[1-9]\d{0,2})\.`)

// Counts summarizes a keyspace.
type Counts struct {
	Revision  int64            `json:"revision"`
	Keys      int64            `json:"keys"`
	Resources map[string]int64 `json:"resources,omitempty"`
	// Nodes holds the sorted names of the first 5,000 Kubernetes Nodes found.
	Nodes []string `json:"nodes,omitempty"`
	// Kubernetes is the oldest release, such as v1.36, among the API servers' pods, or "".
	Kubernetes string `json:"kubernetes,omitempty"`
	// NewestKubernetes is the newest of those releases. It differs during an upgrade.
	NewestKubernetes string `json:"newestKubernetes,omitempty"`
	// Alarms are the alarms that were active.
	Alarms []Alarm `json:"alarms,omitempty"`
}

// Count is like [CountUpTo] without a revision limit.
func Count(db *bbolt.DB) (Counts, error) { return CountUpTo(db, math.MaxInt64) }

// CountUpTo counts the keyspace as of revision upTo. Later writes are ignored, and entries
// compacted since then are missing. Only the newest entry of each key counts, unless it is a
// deletion. The placeholder that a revision bump leaves is not counted.
func CountUpTo(db *bbolt.DB, upTo int64) (Counts, error) {
	counts := Counts{Revision: 1, Resources: map[string]int64{}}
	err := db.View(func(tx *bbolt.Tx) (err error) {
		bucket := tx.Bucket([]byte(keySpace))
		if bucket == nil {
			return fmt.Errorf("the database has no etcd key space")
		}
		entries := int64(0)
		cursor := bucket.Cursor()
		for k, _ := cursor.First(); k != nil; k, _ = cursor.Next() {
			if len(k) != revisionKeySize && len(k) != revisionKeySize+1 {
				return fmt.Errorf("the key space has an entry with an invalid key length of %d bytes", len(k))
			}
			if at := int64(binary.BigEndian.Uint64(k)); at <= upTo {
				counts.Revision = at
				entries++
			}
		}
		shares := uint64(entries/setSize) + 1
		seed := maphash.MakeSeed()
		for share := range shares {
			if err := countShare(bucket, seed, shares, share, upTo, &counts); err != nil {
				return err
			}
		}
		slices.Sort(counts.Nodes)
		counts.Alarms, err = readAlarms(tx)
		return err
	})
	return counts, err
}

// countShare counts the keys whose hash falls into one share, from the newest entry to the oldest.
func countShare(bucket *bbolt.Bucket, seed maphash.Seed, shares, share uint64, upTo int64, counts *Counts) error {
	seen := make(map[uint64]struct{})
	cursor := bucket.Cursor()
	for k, v := cursor.Last(); k != nil; k, v = cursor.Prev() {
		if len(v) == 0 || int64(binary.BigEndian.Uint64(k)) > upTo {
			continue // what came later, or the mark of a bumped revision: it is no key's
		}
		key, err := keyOf(v)
		if err != nil {
			return fmt.Errorf("the entry of revision %d: %w", binary.BigEndian.Uint64(k), err)
		}
		hash := maphash.Bytes(seed, key)
		if hash%shares != share {
			continue
		}
		if _, newer := seen[hash]; newer {
			continue
		}
		seen[hash] = struct{}{}
		if len(k) == revisionKeySize+1 && k[revisionKeySize] == tombstone {
			continue
		}
		counts.Keys++
		if resource := resourceOf(key); resource != "" {
			counts.Resources[resource]++
		}
		if node, is := bytes.CutPrefix(key, []byte(nodePrefix)); is && len(node) <= longestNode && len(counts.Nodes) < mostNodes {
			counts.Nodes = append(counts.Nodes, string(node))
		}
		if bytes.HasPrefix(key, []byte(apiServerPrefix)) {
			counts.addAPIServer(v)
		}
	}
	return nil
}

func (c *Counts) addAPIServer(pod []byte) {
	match := apiServerImage.FindSubmatch(pod)
	if match == nil {
		return
	}
	release := string(match[1])
	if c.Kubernetes == "" || semver.Compare(release, c.Kubernetes) < 0 {
		c.Kubernetes = release
	}
	if semver.Compare(release, c.NewestKubernetes) > 0 {
		c.NewestKubernetes = release
	}
}

// keyOf reads the key out of an entry without copying the value: etcd writes it first, as field 1 of a protocol buffer (mvccpb.KeyValue).
func keyOf(entry []byte) ([]byte, error) {
	const fieldKey = 1<<3 | 2
	if len(entry) == 0 || entry[0] != fieldKey {
		return nil, fmt.Errorf("it does not start with a key")
	}
	length, n := binary.Uvarint(entry[1:])
	if n <= 0 || length > uint64(len(entry)-1-n) {
		return nil, fmt.Errorf("its key is longer than the entry")
	}
	return entry[1+n : 1+n+int(length)], nil
}

// resourceOf gives the Kubernetes type of a key, "pods" or "apiextensions.k8s.io/customresourcedefinitions"; empty where it is none.
func resourceOf(key []byte) string {
	rest, ok := bytes.CutPrefix(key, []byte("/registry/"))
	if !ok {
		return ""
	}
	parts := strings.SplitN(string(rest), "/", 3)
	switch {
	case len(parts) < 2:
		return ""
	case parts[0] == "services" && parts[1] == "specs":
		return "services"
	case parts[0] == "services" && parts[1] == "endpoints":
		return "endpoints"
	case parts[0] == "minions":
		return "nodes"
	case strings.Contains(parts[0], ".") && len(parts) == 3:
		return parts[0] + "/" + parts[1]
	}
	return parts[0]
}
