package revisions

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/validate"
)

// gitTree identifies files as a Git tree does, so that a History decodes only those that change.
type gitTree struct{ fstest.MapFS }

func (t gitTree) ContentID(name string) string {
	if file := t.MapFS[name]; file != nil {
		return "id " + string(file.Data)
	}
	return ""
}

// repository is a working tree with clusters c0, c1 and so on.
type repository struct {
	files   fstest.MapFS
	commits int
}

func (r *repository) write(name, text string) { r.files[name] = &fstest.MapFile{Data: []byte(text)} }

func (r *repository) commit() *gitsource.Revision {
	r.commits++
	return &gitsource.Revision{Commit: fmt.Sprint(r.commits), Tree: gitTree{maps.Clone(r.files)}}
}

func clusterID(c int) string  { return fmt.Sprintf("1f3a9c0d2b4e6f7%d", c) }
func address(c, m int) string { return fmt.Sprintf("10.%d.1.%d", c, m+1) }
func uuid(c, m int) string    { return fmt.Sprintf("4c4c4544-0039-4a10-8033-0000000%d000%d", c, m) }

func (r *repository) reset(c int) {
	name := fmt.Sprint("c", c)
	maps.DeleteFunc(r.files, func(file string, _ *fstest.MapFile) bool { return file[:2] == name })
	r.write(name+"/cluster.yaml", fleettest.Cluster(name, clusterID(c), address(c, 9), 1))
	r.write(name+"/secrets.age", "encrypted")
	r.write(name+"/cp-0.yaml", fleettest.Machine(name, "cp-0", address(c, 0), uuid(c, 0), fleettest.Approved(0)))
}

// edit makes a random change. Now and then it borrows a value from another cluster.
func (r *repository) edit(random *rand.Rand, clusters int) {
	c, m := random.IntN(clusters), random.IntN(3)
	name, machine := fmt.Sprint("c", c), fmt.Sprint("cp-", m)
	of := func() int {
		if random.IntN(4) == 0 {
			return random.IntN(clusters)
		}
		return c
	}
	pick := func(options ...string) string { return options[random.IntN(len(options))] }
	switch random.IntN(16) {
	case 0, 1:
		r.write(name+"/cluster.yaml", fleettest.Cluster(name, clusterID(of()), address(of(), 9), 1+2*random.IntN(2))+
			pick("", "", "  patches: {all: [{file: ../shared/patch.txt}]}\n", fmt.Sprintf("  rollout: {after: {cluster: c%d, soak: 1h}}\n", random.IntN(clusters))))
	case 2, 3, 4:
		approved := []time.Time{{}, fleettest.Approved(m)}[random.IntN(2)]
		r.write(name+"/"+machine+".yaml", fleettest.Machine(name, machine, address(of(), m), uuid(of(), random.IntN(2)), approved))
	case 5:
		delete(r.files, name+"/"+machine+".yaml")
	case 6, 7:
		r.write(name+"/backup.yaml", fmt.Sprintf("apiVersion: ichor.maesh.dev/v1alpha1\nkind: TalosEtcdBackup\nmetadata: {name: b}\nspec:\n"+
			"  clusterRef: {name: %s}\n  destination: {s3: {endpoint: 'https://%s', bucket: backups, prefix: c%d}}\n",
			name, pick("s3.example.com", "s3.example.com", address(of(), 0)), of()))
	case 8, 9:
		body := fleettest.NodeAction(machine, uuid(of(), random.IntN(2)), pick("reboot", "remove\n    confirm: "+machine))
		r.write("operations/op.yaml", fleettest.Operation("op", name, clusterID(c), fleettest.Approved(0), fleettest.Approved(50), body))
	case 10:
		delete(r.files, pick("operations/op.yaml", "shared/patch.txt", "shared/patches.txt", name+"/secrets.age", name+"/cluster.yaml"))
	case 11:
		r.write(pick("shared/patch.txt", "shared/patches.txt", "README.md"), fmt.Sprint(random.IntN(3)))
	case 12:
		r.write(name+"/extra.yaml", pick("kind: [", "apiVersion: ichor.maesh.dev/v1alpha1\nkind: Policy\nmetadata: {name: p}\nspec:\n"+
			"  rules: [{name: small, scope: cluster, expr: machines.size() < 2, message: \"'too large'\"}]\n"))
	case 13:
		maps.DeleteFunc(r.files, func(file string, _ *fstest.MapFile) bool { return file[:2] == name })
	default:
		r.reset(c)
	}
}

// recordingEngine records the clusters of each proposed fleet that it checks.
type recordingEngine struct {
	*validate.Engine
	checked []string
}

func (e *recordingEngine) Check(old, proposed *schema.Fleet, options ...validate.Option) []validate.Finding {
	for _, c := range proposed.Clusters {
		e.checked = append(e.checked, c.Metadata.Name)
	}
	return e.Engine.Check(old, proposed, options...)
}

func newRecordingHistory(t *testing.T) (*History, *recordingEngine) {
	engine, err := validate.New()
	require.NoError(t, err)
	recorder := &recordingEngine{Engine: engine}
	return New(Config{Validator: recorder, Backups: true}), recorder
}

// One History serves all sequences, so each also meets what the others have cached.
func TestLong_CheckChanged_AgreesWithFullValidation(t *testing.T) {
	const clusters, commits = 3, 4
	sequences := uint64(1000)
	if testing.Short() {
		sequences = 200
	}
	h, engine := newRecordingHistory(t)
	repo, rules, reused := &repository{}, map[string]bool{}, 0
	for seed := range sequences {
		random := rand.New(rand.NewPCG(seed, 25))
		repo.files = fstest.MapFS{}
		for c := range clusters {
			repo.reset(c)
		}
		bases := []*Contents{nil, h.Load(repo.commit())}
		for n := range commits {
			for range 1 + random.IntN(2) {
				repo.edit(random, clusters)
			}
			// A cluster that was refused a commit validates the next against an older base.
			base, head := bases[max(0, len(bases)-1-random.IntN(3)*random.IntN(2))], h.Load(repo.commit())
			want := h.checkAll(base, head)
			engine.checked = nil
			got := h.checkChanged(base, head)
			require.True(t, slices.Equal(want, got), "seed %d, commit %d:\nfull:        %v\nincremental: %v", seed, n, want, got)
			if len(engine.checked) < len(head.Fleet.Clusters) {
				reused++
			}
			for _, f := range want {
				rules[f.Rule] = true
			}
			bases = append(bases, head)
		}
	}
	require.Greater(t, reused, int(sequences)*commits/2, "most steps skip a cluster")
	require.Subset(t, slices.Collect(maps.Keys(rules)), []string{"backup-inside-cluster", "cluster-exists", "cluster-ref-immutable", "file-exists",
		"operation-immutable", "rollout-after", "target-exists", "unique-cluster-id", "unique-endpoint", "unique-prefix", "unique-uuid"}, "the rules that look across clusters")
}

func TestValidate_ChecksOnlyChangedClusters(t *testing.T) {
	h, engine := newRecordingHistory(t)
	repo := &repository{files: fstest.MapFS{}}
	for c := range 4 {
		repo.reset(c)
	}
	repo.write("shared/patch.txt", "")
	for _, c := range []int{2, 3} {
		name := fmt.Sprint("c", c)
		repo.write(name+"/cluster.yaml", string(repo.files[name+"/cluster.yaml"].Data)+"  patches: {all: [{file: ../shared/patch.txt}]}\n")
	}
	for _, test := range []struct {
		file, text string
		want       []string
	}{
		{"README.md", "text", nil},
		{"c0/secrets.age", "other", []string{"c0"}},
		{"c0/secrets.next.age", "next", []string{"c0"}},
		{"shared/patch.txt", "{}", []string{"c2", "c3"}},
		{"operations/op.yaml", fleettest.Operation("op", "c1", clusterID(1), fleettest.Approved(0), fleettest.Approved(50),
			fleettest.NodeAction("cp-0", uuid(1, 0), "reboot")), []string{"c1"}},
		{"operations/op.yaml.sig", "signature", []string{"c1"}},
		{"c0/cp-1.yaml", fleettest.Machine("c0", "cp-1", address(3, 0), uuid(0, 1), time.Time{}), []string{"c0", "c3"}},
	} {
		base := repo.commit()
		h.Validate(base, base)
		repo.write(test.file, test.text)
		engine.checked = nil
		h.Validate(base, repo.commit())
		require.Equal(t, test.want, engine.checked, test.file)
	}
}
