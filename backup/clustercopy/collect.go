// Package clustercopy makes and opens the encrypted copy of a cluster's files that is kept beside
// its snapshots. docs/dev/formats.md describes the format.
package clustercopy

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"path"
	"slices"

	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/schema"
)

// Copy is the part of a repository that one cluster needs.
type Copy struct {
	Cluster string
	Origin
	// Files are by their path in the repository.
	Files map[string][]byte
	// recipients names the file that the copy is encrypted to, and recipientsText is its content.
	recipients     string
	recipientsText []byte
}

// Collect reads a cluster's documents, the files that they reference, and its recipients. It adds the
// clusters without which those files would be invalid. It omits operations, which must not run again.
func Collect(fleet *schema.Fleet, cluster string) (*Copy, error) {
	object := fleet.Cluster(cluster)
	if object == nil {
		return nil, fmt.Errorf("there is no TalosCluster %s", cluster)
	}
	c := &Copy{Cluster: cluster, Files: map[string][]byte{}}
	read := func(name string) error {
		_, data, err := fleet.ReadRef("", schema.FileRef{File: name})
		if err == nil {
			c.Files[name] = data
		}
		return err
	}
	clusters, documents := closure(fleet, cluster)
	for _, document := range documents {
		for _, name := range append([]string{document}, fleet.References(document)...) {
			if err := read(name); err != nil {
				return nil, err
			}
		}
	}
	_ = read(".gitattributes") // It is optional, and so is the next bundle.
	for _, name := range clusters {
		o := fleet.Cluster(name)
		_ = read(path.Join(path.Dir(o.Source.File), o.Spec.NextSecrets().File))
		bundle, _, _ := fleet.ReadRef(o.Source.File, o.Spec.Secrets) // It was read above.
		switch list, text, err := sealed.NearestRecipients(fleet.Tree, bundle); {
		case err != nil && o == object:
			return nil, fmt.Errorf("cannot read the recipients for %s: %w", bundle, err)
		case err == nil:
			if c.Files[list] = text; o == object {
				c.recipients = list
				c.recipientsText = text
			}
		}
	}
	return c, nil
}

// closure returns a cluster, those that it waits for or shares a file with, and their documents' files.
func closure(fleet *schema.Fleet, cluster string) (clusters, files []string) {
	filesOf, clustersIn := map[string][]string{}, map[string][]string{}
	add := func(cluster, file string) {
		filesOf[cluster], clustersIn[file] = append(filesOf[cluster], file), append(clustersIn[file], cluster)
	}
	for _, o := range fleet.Clusters {
		add(o.Metadata.Name, o.Source.File)
	}
	for _, o := range fleet.Machines {
		add(o.Spec.ClusterRef.Name, o.Source.File)
	}
	for _, o := range fleet.Backups {
		add(o.Spec.ClusterRef.Name, o.Source.File)
	}
	found := map[string]bool{}
	for queue := []string{cluster}; len(queue) > 0; queue = queue[1:] {
		if slices.Contains(clusters, queue[0]) {
			continue
		}
		object := fleet.Cluster(queue[0])
		if object == nil {
			continue
		}
		clusters = append(clusters, queue[0])
		if after := object.Spec.Rollout.After; after != nil {
			queue = append(queue, after.Cluster)
		}
		for _, file := range filesOf[queue[0]] {
			if !found[file] {
				found[file], queue = true, append(queue, clustersIn[file]...)
			}
		}
	}
	return clusters, slices.Sorted(maps.Keys(found))
}

// Digest identifies the names and content of the files.
func (c *Copy) Digest() string {
	sum := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(c.Files)) {
		fmt.Fprintf(sum, "%d:%s%d:%s", len(name), name, len(c.Files[name]), c.Files[name])
	}
	return hex.EncodeToString(sum.Sum(nil))
}

// Differences returns the names of the files that differ, or that only one copy has. It ignores
// .gitattributes, which holds no setting.
func (c *Copy) Differences(other *Copy) []string {
	differing := maps.Clone(c.Files)
	maps.Copy(differing, other.Files)
	maps.DeleteFunc(differing, func(name string, _ []byte) bool {
		return name == ".gitattributes" || bytes.Equal(c.Files[name], other.Files[name])
	})
	return slices.Sorted(maps.Keys(differing))
}

// ForRecipientsOf returns the same files, to be encrypted like another copy from [Collect].
func (c *Copy) ForRecipientsOf(other *Copy) *Copy {
	same := *c
	same.recipients = other.recipients
	same.recipientsText = other.recipientsText
	return &same
}

// HasRecipientsOf reports whether the copy's files name the same recipients as those of a copy from [Collect].
func (c *Copy) HasRecipientsOf(other *Copy) bool {
	return bytes.Equal(c.Files[other.recipients], other.recipientsText) && slices.Equal(c.Recipients(), other.Recipients())
}

// Recipients returns the keys in all of the copy's recipients files. Later secrets are encrypted to them.
func (c *Copy) Recipients() []string {
	var keys []string
	for name, data := range c.Files {
		if path.Base(name) != "recipients.txt" {
			continue
		}
		recipients, _ := sealed.ParseRecipients(name, data) // Nothing is encrypted to an invalid file.
		for _, recipient := range recipients {
			keys = append(keys, recipient.Text)
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}
