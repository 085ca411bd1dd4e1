package diagnose

import (
	"archive/zip"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"ichor.maesh.dev/internal/file/boundedfile"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/secretbundle"
)

// The bounds of a support bundle, per machine.
const (
	supportLogs           = 64
	supportLogLimit int64 = 4 << 20
	supportTimeout        = 3 * time.Minute
	// supportParallel is how many machines are read at once.
	supportParallel = 8
)

// systemContainers matches the pods whose logs a bundle has. Applications may log secrets that
// Ichor does not know.
var systemContainers = regexp.MustCompile(`^kube-system/(kube-(apiserver|controller-manager|scheduler|proxy|flannel)|coredns|cilium)-`)

// Support writes a support bundle as a ZIP archive. It is safe for concurrent use.
type Support struct {
	cluster *Cluster
	now     time.Time

	mu       sync.Mutex
	archive  *zip.Writer
	problems []string
	err      error
}

// NewSupport starts a bundle. The caller must close it.
func (c *Cluster) NewSupport(w io.Writer, now time.Time) *Support {
	return &Support{cluster: c, now: now, archive: zip.NewWriter(w)}
}

func (s *Support) add(name, text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	file, err := s.archive.CreateHeader(&zip.FileHeader{Name: name, Method: zip.Deflate, Modified: s.now})
	if err == nil {
		_, err = io.WriteString(file, text)
	}
	s.err = cmp.Or(s.err, err)
}

// AddJSON adds a value as a file, with its strings redacted.
func (s *Support) AddJSON(name string, value any) {
	data, err := json.Marshal(value)
	var plain any
	if err == nil {
		decoder := json.NewDecoder(bytes.NewReader(data))
		decoder.UseNumber()
		err = decoder.Decode(&plain)
	}
	if err == nil {
		data, err = json.MarshalIndent(s.redactJSON(plain), "", "  ")
	}
	if s.Note(name, err); err == nil {
		s.add(name, string(data)+"\n")
	}
}

func (s *Support) redactJSON(value any) any {
	switch v := value.(type) {
	case string:
		return s.cluster.Scrubber.Text(v)
	case []any:
		for n := range v {
			v[n] = s.redactJSON(v[n])
		}
	case map[string]any:
		for key := range v {
			v[key] = s.redactJSON(v[key])
		}
	}
	return value
}

// Note records why a part is missing or incomplete, unless err is nil.
func (s *Support) Note(part string, err error) {
	if err != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.problems = append(s.problems, s.cluster.Scrubber.Text(part+": "+err.Error()))
	}
}

// Close adds errors.txt and completes the archive. It returns the lines of that file.
func (s *Support) Close() (problems []string, err error) {
	if slices.Sort(s.problems); len(s.problems) > 0 {
		s.add("errors.txt", strings.Join(s.problems, "\n")+"\n")
	}
	return s.problems, errors.Join(s.err, s.archive.Close())
}

// AddMachines adds the machines, with up to tail lines of each log. It returns how many responded.
func (s *Support) AddMachines(ctx context.Context, machines []*schema.TalosMachine, tail int) (reached int) {
	var group errgroup.Group
	group.SetLimit(supportParallel)
	for _, m := range machines {
		group.Go(func() error {
			if s.addMachine(ctx, m, tail) {
				s.mu.Lock()
				defer s.mu.Unlock()
				reached++
			}
			return nil
		})
	}
	_ = group.Wait() // Failures are in errors.txt.
	return reached
}

func (s *Support) addMachine(ctx context.Context, m *schema.TalosMachine, tail int) (reached bool) {
	ctx, cancel := context.WithTimeout(ctx, supportTimeout)
	defer cancel()
	dir := "machines/" + m.Metadata.Name
	defer s.cluster.Scrubber.Recover(func(text string) { s.Note(dir, errors.New(text)) })
	n, err := s.cluster.Connect(ctx, m, secretbundle.RoleReader)
	if err != nil {
		s.Note(dir, err)
		s.addConfig(dir, m, talos.Observation{})
		return false
	}
	defer n.Close()
	seen := n.observe(ctx)
	s.addConfig(dir, m, seen)
	s.Note(dir+": its logs may have values of removed encrypted patches", s.cluster.hideUnknown(m, seen))
	d, err := n.describe(ctx, seen)
	if s.Note(dir, err); err == nil {
		s.add(dir+"/describe.txt", d.Text())
		s.AddJSON(dir+"/describe.json", d)
	}
	n.session.StatusResources(ctx, func(name string, text []byte, err error) {
		if s.Note(dir+"/resources", err); err == nil {
			s.add(dir+"/resources/"+name+".yaml", string(text))
		}
	})
	s.addLogs(ctx, dir+"/logs", n, tail)
	return true
}

// addConfig adds the config in Git, and how the active one differs from it.
func (s *Support) addConfig(dir string, m *schema.TalosMachine, seen talos.Observation) {
	config, err := s.cluster.config(m, seen)
	s.Note(dir+"/config.yaml", err)
	if config.Desired != "" {
		s.add(dir+"/config.yaml", config.Desired)
	}
	if config.Diff != "" {
		s.add(dir+"/config.diff", config.Diff)
	}
}

// unsafeInName matches what a machine must not put into the path of an extracted file.
var unsafeInName = regexp.MustCompile(`[^\w-]+`)

func (s *Support) addLogs(ctx context.Context, dir string, n *Node, tail int) {
	services, err := n.session.ServiceLogs(ctx)
	if n.notInMaintenance(err) {
		s.Note(dir, errors.New("in maintenance mode, Talos serves logs only from v1.13 on"))
		return
	}
	s.Note(dir, err)
	requests := []talos.LogRequest{{Service: talos.KernelLog}}
	for _, service := range services {
		requests = append(requests, talos.LogRequest{Service: service})
	}
	if !n.session.Maintenance() {
		containers, err := n.session.Containers(ctx)
		s.Note(dir, err)
		for _, c := range containers {
			if systemContainers.MatchString(c.Pod) {
				requests = append(requests, talos.LogRequest{Container: c.ID})
			}
		}
	}
	if len(requests) > supportLogs {
		s.Note(dir, fmt.Errorf("only %d of %d logs are included", supportLogs, len(requests)))
		requests = requests[:supportLogs]
	}
	for _, r := range requests {
		name := dir + "/" + unsafeInName.ReplaceAllString(s.cluster.Scrubber.Text(cmp.Or(r.Container, r.Service)), "_") + ".log"
		var text strings.Builder
		r.Tail, r.Limit = tail, supportLogLimit
		s.Note(name, n.session.Log(ctx, r, func(line string) { text.WriteString(line + "\n") }))
		s.add(name, text.String())
	}
}

// Recipients returns those of the recipients.txt that is nearest to the cluster's secrets bundle.
func (c *Cluster) Recipients(checkout fs.FS) ([]sealed.Recipient, error) {
	bundle, _, err := c.fleet.ReadRef(c.object.Source.File, c.object.Spec.Secrets)
	for dir := path.Dir(bundle); err == nil; dir = path.Dir(dir) {
		name := path.Join(dir, "recipients.txt")
		if data, failed := boundedfile.ReadFS(checkout, name); failed == nil {
			return sealed.ParseRecipients(name, data)
		} else if !errors.Is(failed, fs.ErrNotExist) || dir == "." {
			err = failed
		}
	}
	return nil, fmt.Errorf("cannot read the recipients of %s: %w", bundle, err)
}
