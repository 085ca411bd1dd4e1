package schema

import (
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"reflect"
	"regexp"
	"runtime"
	"slices"
	"sync"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/file/filecache"
	"ichor.maesh.dev/internal/file/userfile"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/yaml/yamlnode"
)

// maxReaders is how many files are read at once at most, and readAhead how many may wait until those before them were
// taken in: each may hold as much as one file may.
const (
	maxReaders = 4
	readAhead  = 4
)

// prefetchBatch is how many files a tree is told of before they are read.
const prefetchBatch = 256

// prefetcher is a tree that reads many files faster together than one at a time.
type prefetcher interface{ Prefetch(names []string) }

// prefetch announces the files that will be read.
func (l *loading) prefetch(names []string) {
	if tree, can := l.fleet.Tree.(prefetcher); can {
		tree.Prefetch(xslices.Filter(names, func(name string) bool { return !l.cache.Has(l.fleet.Tree, name) }))
	}
}

// readFiles reads files, several at once, and takes them in one by one in their order, so that what comes of them doesn't
// depend on who was first. It ends early when a bound on all of them together is passed.
func (l *loading) readFiles(names []string) {
	type job struct {
		name string
		read chan fileRead
	}
	work, order, done := make(chan job), make(chan job, readAhead), make(chan struct{})
	var group sync.WaitGroup
	for range min(runtime.GOMAXPROCS(0), maxReaders, len(names)) {
		group.Go(func() {
			reader := newFileReader(l.fleet.Tree)
			reader.watch = l.watch
			reader.mentioning = l.mentioning
			reader.seeds = l.seeds
			for j := range work {
				j.read <- l.cache.Get(l.fleet.Tree, j.name, func() (fileRead, bool) { return reader.file(j.name) })
			}
		})
	}
	group.Go(func() {
		defer close(order)
		defer close(work)
		for n, name := range names {
			if n%prefetchBatch == 0 {
				l.prefetch(names[n:min(n+prefetchBatch, len(names))])
			}
			j := job{name, make(chan fileRead, 1)}
			select {
			case work <- j:
			case <-done:
				return
			}
			select {
			case order <- j:
			case <-done:
				return
			}
		}
	})
	for j := range order {
		if l.file(<-j.read); l.stopped {
			break
		}
	}
	close(done)
	group.Wait()
}

// fileRead is what came of one file.
type fileRead struct {
	name        string
	size, marks int
	documents   []documentRead
	// unread is why the file wasn't read to its end.
	unread *trouble
}

// documentRead is what came of one document.
type documentRead struct {
	at Position
	id identity
	// wrong is why the document is none of ours, or none that can be read.
	wrong *located
	// object is nil when something is wrong with it.
	object   any
	refs     []reference
	problems []located
	dropped  int
	// values is how many names and values it holds.
	values int
}

// fileReader reads files, each by itself. One is used by one goroutine only.
type fileReader struct {
	tree    fs.FS
	layouts *layouts
	budget  *budget
	watch   func(name string, content []byte)
	// mentioning is empty if every file is decoded.
	mentioning []string
	// seeds may be nil.
	seeds *filecache.Cache[fileRead]
	// schematics caches IDs by file, because many machines share one.
	schematics map[string]func() (SchematicRef, error)
	// usedSchematic is set if the current file's objects depend on a schematic file.
	usedSchematic bool
	// hasTags is false if the current file cannot have a tag, which decoding misses.
	hasTags bool
	// mayHaveInvisible is false if the current file is ASCII.
	mayHaveInvisible bool
}

func newFileReader(tree fs.FS) *fileReader {
	return &fileReader{tree: tree, layouts: newLayouts(), budget: &budget{}, schematics: map[string]func() (SchematicRef, error){}}
}

// file reads a file of the tree, and reports whether the result depends on that file alone.
func (r *fileReader) file(name string) (read fileRead, selfContained bool) {
	data, err := readBounded(r.tree, name, MaxFileSize)
	if err != nil {
		return fileRead{name: name, unread: &trouble{
			located: located{Position{File: name}, fmt.Sprintf("cannot read the file: %s", err)}, foreign: true, unread: true,
		}}, false
	}
	if r.watch != nil {
		r.watch(name, data)
	}
	if len(r.mentioning) > 0 && !mayContain(data, r.mentioning) {
		return fileRead{name: name, size: len(data)}, true
	}
	r.usedSchematic = false
	read = r.documents(name, data)
	if !r.usedSchematic {
		r.seeds.Seed(name, data, read)
	}
	return read, !r.usedSchematic
}

// mayContain reports whether a scalar of a YAML file can equal one of some DNS names. Only an escape,
// the tag binary or a wider encoding can spell such a name with other bytes.
func mayContain(data []byte, names []string) bool {
	if bytes.ContainsAny(data, "\\\x00") || bytes.Contains(data, []byte("binary")) {
		return true
	}
	return slices.ContainsFunc(names, func(name string) bool { return bytes.Contains(data, []byte(name)) })
}

// documents reads what stands in a file.
func (r *fileReader) documents(name string, data []byte) fileRead {
	read := fileRead{name: name, size: len(data), marks: Marks(data)}
	unread := func(p located) {
		read.unread = &trouble{located: p, foreign: true, unread: true, mentions: mentionedClusters(data)}
	}
	if len(data) > MaxFileSize || read.marks > MaxMarks {
		unread(located{Position{File: name}, fmt.Sprintf("the file has more than %d bytes, or more than %d commas, "+
			"colons, brackets, quotes, list items and line breaks; split it",
			MaxFileSize, MaxMarks)})
		return read
	}
	documents, problem := parse(name, data)
	r.budget.nextFile()
	r.hasTags = bytes.ContainsRune(data, '!')
	r.mayHaveInvisible = userfile.MayHaveInvisible(data)
	problems := 0
	for _, doc := range documents {
		got := r.document(doc, data)
		read.documents = append(read.documents, got)
		if r.budget.file < 0 {
			problem = &located{doc.at, fmt.Sprintf("the file has more than %d keys and values after expanding "+
				"aliases; split it, or use fewer aliases", MaxFileValues)}
			break
		}
		if problems += len(got.problems); problems > maxTotalProblems {
			break // what takes the file in stops there too
		}
	}
	if problem != nil {
		unread(*problem)
		read.unread.mayRefer = bytes.Contains(data, []byte(KindCluster)) || bytes.Contains(data, []byte(KindMachine))
	}
	return read
}

// document reads one document, whatever it is. data is the whole file.
func (r *fileReader) document(doc document, data []byte) documentRead {
	read := documentRead{at: doc.at, id: identify(doc)}
	invisible := r.invisible(doc)
	if message, at := read.id.wrongKind(doc); message != "" {
		read.wrong = &located{at, message}
		if len(invisible) > 0 && (read.id.isOurs() || read.id.kind == "") {
			read.wrong = &invisible[0]
		}
		return read
	}
	r.budget.nextDocument()
	object := newObject(read.id.kind)
	d := &decoder{file: doc.at.File, layouts: r.layouts, budget: r.budget, base: doc.at,
		fields: make(map[string]Position, min(countFields(doc.root), maxExpectedFields)), texts: map[string]Text{}, lines: doc.lines,
		root: reflect.TypeOf(object).Elem()}
	if operation, ok := object.(*TalosOperation); ok {
		operation.Raw = data
		d.problems = checkOperationFile(doc.at.File, data, doc.root)
	}
	if len(d.problems) == 0 { // the fields of a file that isn't read alike by everyone say nothing
		d.structure(doc.root, yamlnode.Resolve(doc.root), reflect.ValueOf(object).Elem(), "", 0)
		if !d.over {
			d.check(object)
			r.resolveSchematic(d, object)
			if len(d.problems) == 0 {
				read.object = object
			}
		}
	}
	source := Source{Position: doc.at, Fields: d.fields, Texts: d.texts, Literals: d.literals}
	if read.object != nil && r.hasTags {
		for _, mistake := range userfile.Mistakes(doc.root) {
			source.Mistakes = append(source.Mistakes, Problem{Position: locate(doc.at.File, mistake).at, Message: mistake.Message})
		}
	}
	for _, found := range invisible {
		source.Mistakes = append(source.Mistakes, Problem{Position: found.at, Message: found.message})
	}
	if len(d.problems) > 0 && len(invisible) > 0 { // The other problems probably follow from them.
		d.problems = invisible
		d.dropped = 0
	}
	reflect.ValueOf(object).Elem().FieldByName("Source").Set(reflect.ValueOf(source))
	read.refs, read.problems, read.dropped = d.refs, d.problems, d.dropped
	read.values = MaxValues - r.budget.document
	return read
}

// invisible returns the invisible characters that change the meaning of a document.
func (r *fileReader) invisible(doc document) (found []located) {
	if !r.mayHaveInvisible {
		return nil
	}
	for _, mistake := range userfile.Invisible(doc.root) {
		found = append(found, *locate(doc.at.File, mistake))
	}
	return found
}

// maxExpectedFields limits what is allocated for a document before it is decoded.
const maxExpectedFields = 128

// countFields returns the number of values below a node, without following aliases.
func countFields(n *yaml.Node) int {
	count := len(n.Content)
	if n.Kind == yaml.MappingNode {
		count /= 2
	}
	for _, child := range n.Content {
		count += countFields(child)
	}
	return count
}

// newObject makes an empty object of a kind.
func newObject(kind string) any {
	switch kind {
	case KindCluster:
		return &TalosCluster{}
	case KindMachine:
		return &TalosMachine{}
	case KindBackup:
		return &TalosEtcdBackup{}
	case KindOperation:
		return &TalosOperation{}
	case KindPolicyTest:
		return &PolicyTest{}
	default:
		return &Policy{}
	}
}

// mentionedClusters finds the clusters that a file names which can't be read as YAML: its problem belongs to each of
// them too, since their machines may stand in the part that wasn't read. A policy speaks of all clusters: one that may stand
// there makes the problem that of none.
func mentionedClusters(data []byte) []string {
	if regexp.MustCompile(policyText).Match(data) {
		return []string{""}
	}
	names := map[string]bool{}
	for _, match := range regexp.MustCompile(clusterRefText).FindAllSubmatch(data, -1) {
		names[string(match[1])] = true
	}
	return slices.Sorted(maps.Keys(names))
}

// policyText finds a Policy in text that need not be YAML.
const policyText = `(?m)\bkind["']?[ \t]*:[ \t]*["']?Policy["']?[ \t]*(?:[,}#\r]|$)`

// clusterRefText finds a clusterRef in text that need not be YAML.
const clusterRefText = `clusterRef["']?\s*:\s*\{?\s*["']?name["']?\s*:\s*["']?(` + labelPattern + `)`
