package schema

import (
	"fmt"
	"io/fs"
	"path"
	"slices"
	"sort"

	"ichor.maesh.dev/internal/file/filecache"
	"ichor.maesh.dev/internal/helper/xslices"
)

// Load decodes every document in the .yaml and .yml files under roots ("." for the entire
// repository). It skips symlinks, names that start with a dot, paths matched by an [IgnoreFile],
// and files that are the target of a reference.
//
// An invalid object is excluded from the fleet and listed in [Fleet.Broken], with a Problem for
// each error. Load always terminates: all input is bounded, and exceeding a limit is a Problem.
func Load(tree fs.FS, roots []string, options ...LoadOption) (*Fleet, []Problem) {
	l := newLoad(tree)
	l.wanted = func(string) bool { return true }
	for _, set := range options {
		set(l)
	}
	l.walk = walkRoots(tree, roots)
	for _, p := range l.walk.problems {
		l.add(trouble{located: p})
	}
	l.readFiles(xslices.Filter(l.walk.files, l.wanted))
	l.fleet.Incomplete = l.stopped || len(l.walk.problems) > 0
	l.cache.Sweep()
	return l.finish()
}

// LoadOption configures [Load].
type LoadOption func(*loading)

// Watched makes Load pass each file that it reads to watch, which avoids a second read. The
// function is called concurrently and must not retain or modify content. Oversized and unreadable
// files are not passed.
func Watched(watch func(name string, content []byte)) LoadOption {
	return func(l *loading) { l.watch = watch }
}

// Mentioning makes Load decode only the files that can contain one of some names. The fleet has every
// document with such a name or reference, but its problems and its other documents mean nothing.
func Mentioning(names ...string) LoadOption {
	return func(l *loading) { l.mentioning = names }
}

// OnlyFiles makes Load read only the files whose paths are wanted. The fleet's problems mean nothing then.
func OnlyFiles(wanted func(name string) bool) LoadOption {
	return func(l *loading) { l.wanted = wanted }
}

// LoadCache holds the decoded files of the last [Load]. The zero value is empty. It is safe for
// concurrent use.
type LoadCache struct{ files filecache.Cache[fileRead] }

// Cached makes Load reuse the files of a Git revision that are unchanged since the last Load with
// this cache. It does not read them, or pass them to [Watched]. The fleets share objects, so the
// caller must not modify any. Trees that are not Git revisions are not cached. Loads that share a
// cache must be [Mentioning] the same names.
func Cached(cache *LoadCache) LoadOption {
	return func(l *loading) { l.cache = &cache.files }
}

// Seeding makes a Load of a working tree fill a cache, so that a [Cached] Load of a revision decodes
// only the files that differ. The same rules apply to both.
func Seeding(cache *LoadCache) LoadOption {
	return func(l *loading) { l.seeds = &cache.files }
}

// Decode decodes the documents of a single file. It follows no references and consults no other
// file to attribute problems to a cluster.
func Decode(file string, data []byte) (*Fleet, []Problem) {
	l := newLoad(nil)
	l.file(newFileReader(nil).documents(file, data))
	return l.finish()
}

// loading is what one Load has read so far.
type loading struct {
	fleet *Fleet
	walk  *walker
	// size, marks and values are those of all files together.
	size, marks, values int
	stopped             bool
	troubles            []trouble
	// foreign counts the troubles that may turn out to be patches, or be merged.
	foreign int
	// kinds are the files that hold one of our documents, and where the first of them stands.
	kinds map[string]Position
	refs  []reference
	// watch sees the content of each file; nil: nobody does.
	watch  func(name string, content []byte)
	wanted func(name string) bool
	// mentioning is empty if every file is decoded.
	mentioning []string
	// cache and seeds may be nil.
	cache, seeds *filecache.Cache[fileRead]
}

// trouble is a problem before it is known to whom it belongs.
type trouble struct {
	located
	id identity
	// foreign is of a document that isn't ours: no trouble if a reference points to its file.
	foreign bool
	// unread is of a file that couldn't be read to its end. mentions are the clusters that it names, and mayRefer says that
	// references may stand in what wasn't read.
	unread, mayRefer bool
	mentions         []string
}

func newLoad(tree fs.FS) *loading {
	return &loading{fleet: &Fleet{Tree: tree, seats: map[string][]string{}}, walk: &walker{}, kinds: map[string]Position{}}
}

func (l *loading) add(t trouble) {
	l.troubles = append(l.troubles, t)
	if t.foreign {
		l.foreign++
	}
}

// file takes in what came of a file.
func (l *loading) file(read fileRead) {
	l.fleet.Files++
	l.size += read.size
	l.marks += read.marks
	switch {
	case l.size > MaxTotalSize:
		l.stop(Position{File: read.name}, fmt.Sprintf("the YAML files exceed %d bytes in total; use fewer roots, or "+
			"exclude files in %s",
			MaxTotalSize, IgnoreFile))
		return
	case l.marks > MaxTotalMarks:
		l.stop(Position{File: read.name}, fmt.Sprintf("the YAML files have more than %d commas, colons, brackets, "+
			"quotes, list items and line breaks in total; use fewer roots, or exclude files in %s",
			MaxTotalMarks, IgnoreFile))
		return
	}
	for _, doc := range read.documents {
		if l.document(doc); l.stopped {
			return
		}
	}
	if read.unread != nil {
		l.add(*read.unread)
	}
}

// stop ends the reading. The problem belongs to no cluster, so that it stops all: nobody knows what wasn't read.
func (l *loading) stop(at Position, message string) {
	l.stopped = true
	l.troubles = append(l.troubles, trouble{located: located{at, message}, unread: true, mentions: []string{""}})
}

// document takes in one document, whatever it is.
func (l *loading) document(doc documentRead) {
	if doc.wrong != nil {
		foreign := !doc.id.isOurs()
		l.add(trouble{located: *doc.wrong, id: doc.id, foreign: foreign, mayRefer: !foreign})
		if !foreign {
			l.ours(doc)
			l.broken(doc)
		}
		return
	}
	l.ours(doc)
	l.refs = append(l.refs, doc.refs...)
	for _, p := range doc.problems {
		l.add(trouble{located: p, id: doc.id, mayRefer: true})
	}
	if doc.dropped > 0 {
		l.add(trouble{located: located{doc.at, fmt.Sprintf("%d more problems in this document are not listed", doc.dropped)}, id: doc.id})
	}
	if doc.object == nil {
		l.broken(doc)
	} else {
		l.keep(doc.object)
	}
	switch l.values += doc.values; {
	case l.values > MaxTotalValues:
		l.stop(doc.at, totalMessage())
	case len(l.troubles)-l.foreign > maxTotalProblems:
		l.stop(doc.at, fmt.Sprintf("there are more than %d problems; stopped reading after this document", maxTotalProblems))
	}
}

// ours remembers where a document of ours stands, readable or not.
func (l *loading) ours(doc documentRead) {
	id := doc.id
	if _, known := l.kinds[doc.at.File]; !known {
		l.kinds[doc.at.File] = doc.at
	}
	if id.kind == KindCluster && isDNSName(id.name) {
		folder := path.Dir(doc.at.File)
		l.fleet.seats[folder] = xslices.AppendNew(l.fleet.seats[folder], id.name)
	}
}

func (l *loading) broken(doc documentRead) {
	l.fleet.Broken = append(l.fleet.Broken, Broken{Position: doc.at, Kind: doc.id.kind, Name: doc.id.name, Cluster: doc.id.clusterRef})
}

func (l *loading) keep(object any) {
	f := l.fleet
	switch o := object.(type) {
	case *TalosCluster:
		f.Clusters = append(f.Clusters, o)
	case *TalosMachine:
		f.Machines = append(f.Machines, o)
	case *TalosEtcdBackup:
		f.Backups = append(f.Backups, o)
	case *TalosOperation:
		f.Operations = append(f.Operations, o)
	case *Policy:
		f.Policies = append(f.Policies, o)
	case *PolicyTest:
		f.PolicyTests = append(f.PolicyTests, o)
	}
}

// finish settles which foreign files were referred to, and to whom each problem belongs.
func (l *loading) finish() (*Fleet, []Problem) {
	referred := map[string]bool{}
	l.fleet.references = map[string][]string{}
	for _, ref := range l.refs {
		referred[ref.to] = true
		l.fleet.references[ref.from] = append(l.fleet.references[ref.from], ref.to)
		if first, holds := l.kinds[ref.to]; holds {
			l.add(trouble{located: located{ref.at, fmt.Sprintf("the referenced file %s contains an Ichor document on "+
				"line %d; move the referenced content to a separate file",
				cut(ref.to), first.Line)}, id: identity{clusterRef: l.fleet.ClusterFor(ref.from, "")}})
		}
	}
	for i := range l.fleet.Broken {
		b := &l.fleet.Broken[i]
		b.Cluster = l.fleet.owner(b.File, identity{kind: b.Kind, name: b.Name, clusterRef: b.Cluster})
	}
	unread := l.unreadFiles(referred)
	l.fleet.Unread = l.findUnread(referred, unread)
	var kept []trouble
	for _, t := range l.troubles {
		if t.foreign && referred[t.at.File] && l.kinds[t.at.File] == (Position{}) {
			continue
		}
		if t.foreign && !t.unread && l.explained(t, unread) {
			continue
		}
		kept = append(kept, t)
	}
	var problems []Problem
	for _, t := range l.mergeForeign(kept, referred) {
		problems = append(problems, l.problems(t)...)
	}
	sort.SliceStable(problems, func(i, j int) bool { return problems[i].before(problems[j].Position) })
	return l.fleet, problems
}

// unreadFiles lists the folders of files that may refer to others in what couldn't be read, or that name a
// patch that isn't there, each with the clusters that those problems stop.
func (l *loading) unreadFiles(referred map[string]bool) map[string][]string {
	unread := map[string][]string{}
	add := func(file, cluster string) {
		if folder := path.Dir(file); !slices.Contains(unread[folder], cluster) {
			unread[folder] = append(unread[folder], cluster)
		}
	}
	for _, t := range l.troubles {
		if t.mayRefer && !referred[t.at.File] {
			add(t.at.File, l.fleet.owner(t.at.File, t.id))
		}
	}
	if l.fleet.Tree == nil || !slices.ContainsFunc(l.troubles, func(t trouble) bool { return t.foreign && !t.unread }) {
		return unread
	}
	for _, ref := range l.refs {
		if !ref.patch {
			continue
		}
		if info, err := lstat(l.fleet.Tree, ref.to); err != nil || !info.Mode().IsRegular() {
			add(ref.from, l.fleet.ClusterFor(ref.from, ""))
		}
	}
	return unread
}

// explained says whether a foreign document beside or below a file that couldn't be read is likely a patch to which
// that file refers or means to. The file's own problem stops the same cluster, so nothing is let through.
func (l *loading) explained(t trouble, unread map[string][]string) bool {
	owner := l.fleet.owner(t.at.File, t.id)
	for _, folder := range append(parents(path.Dir(t.at.File)), path.Dir(t.at.File)) {
		if slices.Contains(unread[folder], "") || slices.Contains(unread[folder], owner) {
			return true
		}
	}
	return false
}

// problems gives a trouble its owner. A file that wasn't read to its end is the problem of every cluster it names.
func (l *loading) problems(t trouble) []Problem {
	owners := []string{l.fleet.owner(t.at.File, t.id)}
	for _, name := range t.mentions {
		if name == "" {
			owners = []string{""}
			break
		}
		if l.fleet.hasSeat(name) && !slices.Contains(owners, name) && owners[0] != "" {
			owners = append(owners, name)
		}
	}
	problems := make([]Problem, len(owners))
	for i, owner := range owners {
		problems[i] = Problem{Position: t.at, Kind: cut(t.id.kind), Name: cut(t.id.name), Cluster: owner, Message: t.message}
	}
	return problems
}

func (p Problem) before(other Position) bool {
	if p.File != other.File {
		return p.File < other.File
	}
	if p.Line != other.Line {
		return p.Line < other.Line
	}
	return p.Column < other.Column
}
