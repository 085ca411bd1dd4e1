package revisions

import (
	"crypto/sha256"
	"io/fs"
	"maps"
	"path"
	"slices"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/file/filecache"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/forecast"
	"ichor.maesh.dev/schema"
)

// Contents is what one revision declares. It is shared and must not be modified.
type Contents struct {
	Revision *gitsource.Revision
	Fleet    *schema.Fleet
	Problems []schema.Problem

	clusters map[string]core.Cluster
	parts    map[string]*part
	// whole identifies all documents and their files. It is zero if a file has a problem.
	whole Digest
}

// Digest identifies the names and content of a cluster's files: its documents, the files that they
// reference, its next secrets bundle, and the signatures of its operations.
type Digest [sha256.Size]byte

// part holds the documents that name one cluster.
type part struct {
	fleet  schema.Fleet
	digest Digest
	// declared leaves out the operations.
	declared Digest
}

// NewContents indexes a loaded revision.
func NewContents(revision *gitsource.Revision, fleet *schema.Fleet, problems []schema.Problem) *Contents {
	c := &Contents{Revision: revision, Fleet: fleet, Problems: problems, clusters: forecast.ClustersOf(fleet, revision.Commit), parts: map[string]*part{}}
	of := func(cluster string) *schema.Fleet {
		if c.parts[cluster] == nil {
			c.parts[cluster] = &part{}
		}
		return &c.parts[cluster].fleet
	}
	for _, o := range fleet.Clusters {
		f := of(o.Metadata.Name)
		f.Clusters = append(f.Clusters, o)
	}
	for _, o := range fleet.Machines {
		f := of(o.Spec.ClusterRef.Name)
		f.Machines = append(f.Machines, o)
	}
	for _, o := range fleet.Backups {
		f := of(o.Spec.ClusterRef.Name)
		f.Backups = append(f.Backups, o)
	}
	for _, o := range fleet.Operations {
		f := of(o.Spec.ClusterRef.Name)
		f.Operations = append(f.Operations, o)
	}
	for name, p := range c.parts {
		p.hash(name, fleet)
	}
	if len(problems) == 0 && len(fleet.Unread) == 0 {
		c.whole = c.hashWhole()
	}
	return c
}

func (c *Contents) hashWhole() Digest {
	var text []byte
	for _, name := range slices.Sorted(maps.Keys(c.parts)) {
		text = append(text, c.parts[name].digest[:]...)
	}
	add := func(file string) { text = append(text, "\x00"+file+"\x00"+contentID(c.Fleet.Tree, file)...) }
	for _, o := range c.Fleet.Policies {
		add(o.Source.File)
	}
	for _, o := range c.Fleet.PolicyTests {
		add(o.Source.File)
	}
	return sha256.Sum256(text)
}

// hash sets the digest of a part of a fleet.
func (p *part) hash(cluster string, fleet *schema.Fleet) {
	text := []byte(cluster)
	add := func(file string) { text = append(text, "\x00"+file+"\x00"+contentID(fleet.Tree, file)...) }
	document := func(source *schema.Source) {
		add(source.File)
		for _, file := range fleet.References(source.File) {
			add(file)
		}
	}
	for _, o := range p.fleet.Clusters {
		document(&o.Source)
		add(path.Join(path.Dir(o.Source.File), o.Spec.NextSecrets().File))
	}
	for _, o := range p.fleet.Machines {
		document(&o.Source)
	}
	for _, o := range p.fleet.Backups {
		document(&o.Source)
	}
	p.declared = sha256.Sum256(text)
	for _, o := range p.fleet.Operations {
		document(&o.Source)
		add(o.Source.File + operation.SignatureSuffix)
	}
	p.digest = sha256.Sum256(text)
}

// contentID identifies the content of a regular file, or returns "". It reads no file of a Git tree.
func contentID(tree fs.FS, file string) string {
	if git, is := tree.(filecache.Identifier); is {
		return git.ContentID(file)
	}
	_, data, err := (&schema.Fleet{Tree: tree}).ReadRef("", schema.FileRef{File: file})
	if err != nil {
		return ""
	}
	sum := sha256.Sum256(data)
	return string(sum[:])
}

// Cluster returns a cluster with its machines and backups. Its Object is nil if it does not exist.
func (c *Contents) Cluster(name string) core.Cluster { return c.clusters[name] }

// Names returns the names of the clusters.
func (c *Contents) Names() []string {
	return slices.Collect(maps.Keys(c.clusters))
}

// Digest returns the digest of a cluster's files. It is zero if c is nil or no document names the
// cluster.
func (c *Contents) Digest(cluster string) Digest {
	if c == nil || c.parts[cluster] == nil {
		return Digest{}
	}
	return c.parts[cluster].digest
}

// Declared is Digest without the operations.
func (c *Contents) Declared(cluster string) Digest {
	if c.parts[cluster] == nil {
		return Digest{}
	}
	return c.parts[cluster].declared
}

// fleet returns the whole fleet, or nil if c is nil.
func (c *Contents) fleet() *schema.Fleet {
	if c == nil {
		return nil
	}
	return c.Fleet
}

// only returns a fleet with the documents of some clusters, in file order, or nil if c is nil.
func (c *Contents) only(clusters map[string]bool) *schema.Fleet {
	if c == nil {
		return nil
	}
	return &schema.Fleet{
		Tree:       c.Fleet.Tree,
		Clusters:   xslices.Filter(c.Fleet.Clusters, func(o *schema.TalosCluster) bool { return clusters[o.Metadata.Name] }),
		Machines:   xslices.Filter(c.Fleet.Machines, func(o *schema.TalosMachine) bool { return clusters[o.Spec.ClusterRef.Name] }),
		Backups:    xslices.Filter(c.Fleet.Backups, func(o *schema.TalosEtcdBackup) bool { return clusters[o.Spec.ClusterRef.Name] }),
		Operations: xslices.Filter(c.Fleet.Operations, func(o *schema.TalosOperation) bool { return clusters[o.Spec.ClusterRef.Name] }),
	}
}
