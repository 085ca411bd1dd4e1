package validate_test

import (
	"io/fs"
	"iter"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/validate"
)

// lines describes a cluster in c/ with cp-1, w-1 and w-2. Each key is a file, and its text is
// appended to that file. A text that starts with "-> " makes a symlink, and one in patch.age is encrypted.
type lines map[string]string

func (l lines) load(key fleettest.Key) (*schema.Fleet, []schema.Problem) {
	files := map[string]string{"c/cluster.yaml": configsCluster, "c/patch.yaml": ""}
	for n, name := range []string{"cp-1", "w-1", "w-2"} {
		files["c/"+name+".yaml"] = strings.NewReplacer("NAME", name, "ROLE", []string{"controlplane", "worker", "worker"}[n]).Replace(configsMachine)
	}
	for name, text := range l {
		files[name] += text
	}
	tree := fstest.MapFS{}
	for name, text := range files {
		tree[name] = &fstest.MapFile{Data: []byte(text)}
		if target, isLink := strings.CutPrefix(text, "-> "); isLink {
			tree[name] = &fstest.MapFile{Data: []byte(target), Mode: fs.ModeSymlink}
		} else if strings.HasSuffix(name, "patch.age") {
			tree[name].Data = []byte(key.Encrypt(text))
		}
	}
	return schema.Load(tree, []string{"."})
}

// deadLines returns the findings of the rules about lines without an effect, and all that stop rendering.
func deadLines(t *testing.T, engine *validate.Engine, old, proposed *schema.Fleet, identities *sealed.Identities) (found []validate.Finding) {
	rendering, err := validate.RenderChange(old, proposed, identities, nil)
	require.NoError(t, err)
	rules := []string{"dead-field", "unmatched-deletion", "idle-deletion", "misplaced-annotation", "unread-file", "file-format", "config"}
	found = slices.DeleteFunc(append(engine.Check(old, proposed), rendering.Findings...), func(f validate.Finding) bool { return !slices.Contains(rules, f.Rule) })
	validate.Sort(found)
	return found
}

func TestDeadLines(t *testing.T) {
	const (
		cluster, patch   = "c/cluster.yaml", "c/patch.yaml"
		cp, w1, w2       = "c/cp-1.yaml", "c/w-1.yaml", "c/w-2.yaml"
		domain, toOld    = "  network: {dnsDomain: new.example}\n", "cluster: {network: {dnsDomain: old.example}}"
		rack, toLeft     = "  labels: {rack: right}\n", "{machine: {nodeLabels: {rack: left}}}"
		encrypted        = "    - file: patch.age\n"
		log              = "{apiVersion: v1alpha1, kind: KmsgLogConfig, name: remote, url: 'tcp://10.0.0.5:514/'}"
		deletion, typo   = "{apiVersion: v1alpha1, kind: KmsgLogConfig, name: remote, $patch: delete}", "{apiVersion: v1alpha1, kind: KmsgLogConfig, name: canary, $patch: delete}"
		policy           = "apiVersion: ichor.maesh.dev/v1alpha1\nkind: Policy\nspec: {rules: [{name: r, scope: machine, expr: 'true', message: '\"no\"'}]}\n"
		unlisted, linked = "unread-file: .* is encrypted", "unread-file: .* is a symlink"
	)
	inline := func(patch string) string { return "  patches: [{inline: " + patch + "}]\n" }
	engine, err := validate.NewForOnce()
	require.NoError(t, err)
	key := fleettest.NewKey()
	for name, test := range map[string]struct {
		lines
		want []string
	}{
		"a cluster's field": {lines{cluster: domain, patch: toOld},
			[]string{`^c/cluster.yaml:15:24: error: dead-field: spec.network.dnsDomain of prod is overridden by the patch at c/patch.yaml:1:21; remove`}},
		"a default":                 {lines{patch: toOld}, nil},
		"the same value":            {lines{cluster: domain, patch: "cluster: {network: {dnsDomain: new.example}}"}, nil},
		"an exception":              {lines{cluster: "    worker: [{inline: {" + toOld + "}}]\n" + domain}, nil},
		"a value that is restored":  {lines{cluster: "    - inline: {cluster: {network: {dnsDomain: new.example}}}\n" + domain, patch: toOld}, nil},
		"two patches":               {lines{cluster: "    - inline: {" + toOld + "}\n" + domain, patch: toOld}, []string{"c/patch.yaml:1:21 and c/cluster.yaml:15:36"}},
		"an encrypted override":     {lines{cluster: encrypted + domain, "c/patch.age": "cluster: {network: {dnsDomain: canary}}"}, []string{"at c/patch.age;"}},
		"a secret endpoint":         {lines{cluster: encrypted, "c/patch.age": "cluster: {controlPlane: {endpoint: 'https://canary:6443'}}"}, nil},
		"a custom CNI":              {lines{cluster: "  network: {cni: none, kubeProxy: false}\n", patch: "cluster: {network: {cni: {name: custom, urls: ['https://a.example/a']}}}"}, nil},
		"one machine's label":       {lines{w1: rack, w2: "  labels: {rack: left}\n", patch: toLeft}, []string{"^c/w-1.yaml:9:18: .*spec.labels.rack of w-1"}},
		"machines that are alike":   {lines{w1: rack + inline(toLeft), w2: inline(toLeft) + rack}, []string{"of w-1 .* at c/w-1.yaml:10:", "of w-2 .* at c/w-2.yaml:9:"}},
		"a deleted label":           {lines{w1: rack + inline("{machine: {nodeLabels: {rack: {$patch: delete}}}}")}, []string{"spec.labels.rack .*patch: delete"}},
		"all labels deleted":        {lines{cp: rack, patch: "machine: {nodeLabels: {$patch: delete}}"}, []string{"spec.labels.rack of cp-1 .*patch: delete"}},
		"another form of the taint": {lines{cp: "  taints: ['gpu:NoSchedule']\n" + inline("{machine: {nodeTaints: {gpu: NoSchedule}}}")}, nil},

		"a misspelled deletion": {lines{patch: log, w1: inline(strings.Replace(typo, "canary", "remot", 1))},
			[]string{"^c/w-1.yaml:9:.*unmatched-deletion: .*KmsgLogConfig/remot has no effect"}},
		"a misspelled directive":       {lines{w1: inline("{machine: {sysctls: {$patch: delet}}}")}, []string{"^c/w-1.yaml:9:.*idle-deletion: .*knows only"}},
		"an encrypted deletion":        {lines{cluster: encrypted, patch: log, "c/patch.age": typo}, []string{"^c/patch.age: error: unmatched-deletion"}},
		"a deletion that is early":     {lines{patch: deletion, w1: inline(log)}, []string{"only a later patch adds"}},
		"a deletion on some":           {lines{cluster: "    - {when: \"machine.name == 'w-1'\", inline: " + log + "}\n    - inline: " + deletion + "\n", patch: strings.Replace(log, "remote", "other", 1)}, nil},
		"a repeated deletion":          {lines{patch: log + "\n---\n" + strings.Replace(log, "remote", "other", 1), cluster: "    - inline: " + deletion + "\n", w1: inline(deletion)}, nil},
		"a deletion of an absent kind": {lines{patch: deletion}, nil},
		"a replacement":                {lines{patch: deletion + "\n---\n" + log}, nil},

		"a pause as a Node label": {lines{w1: "  labels: {ichor.maesh.dev/paused: repair}\n"}, []string{"under spec.labels of w-1; move it to metadata.annotations"}},
		"a misspelled label":      {lines{w1: "  labels: {ichor.maesh.dev/pause: repair}\n"}, []string{"write ichor.maesh.dev/paused under metadata.annotations"}},
		"another domain":          {lines{w1: "  labels: {ichor.dev/paused: repair, example.com/paused: a, ichor.maesh.dev/rack: a}\n"}, []string{"ichor.dev/paused has no effect"}},
		"another kind":            {lines{"p.yaml": policy + "metadata: {name: p, annotations: {ichor.maesh.dev/paused: a}}"}, []string{"of a TalosCluster or TalosMachine"}},

		"an unlisted patch": {lines{"c/registry.age": "a", "c/patches/s3.age": "a", "patches/b.age": "a"}, []string{unlisted, unlisted, unlisted}},
		"other encrypted files": {lines{"c/secrets.next.age": "a", "c/s3.age": "a", "c/talosconfig.age": "a", "c/prod-support-1.zip.age": "a",
			"c/etcd-20261129T100000Z.snapshot.age": "a", "apps/token.age": "a"}, nil},
		"ignored files":       {lines{"c/registry.age": "a", "p.yaml": "-> .p", "policies": "-> /p", ".ichorignore": "registry.age\np.yaml\npolicies/\n"}, nil},
		"a linked policy":     {lines{"policies/p.yaml": "-> ../.shared/p.yaml"}, []string{"^policies/p.yaml: error: " + linked}},
		"a linked directory":  {lines{"rules": "-> .shared", ".shared/a/p.yaml": policy, "policies": "-> ../elsewhere"}, []string{linked, linked}},
		"links to other data": {lines{"result": "-> /nix/store/a", "notes": "-> .notes", ".notes/a.txt": "a", "current": "-> c", "loop": "-> loop"}, nil},

		"an invisible character": {lines{w1: "  values: {rack\u200b: a, note: a\u00a0b, quoted: \"\u00a0\"}\n"}, []string{`^c/w-1.yaml:9:16: error: file-format: .*U\+200B`}},
	} {
		t.Run(name, func(t *testing.T) {
			clean, _ := lines{}.load(key)
			fleet, problems := test.load(key)
			require.Empty(t, problems)
			for _, base := range []*schema.Fleet{nil, clean} {
				found := deadLines(t, engine, base, fleet, key.Identities)
				require.Len(t, found, len(test.want))
				for n, f := range found {
					require.Regexp(t, test.want[n], f.String())
					require.Equal(t, validate.Error, f.Severity)
					require.True(t, f.Tolerated())
					require.NotContains(t, f.Message, "canary")
				}
			}
			moved := maps.Clone(test.lines)
			moved[cluster] += "  values: {a: b}\n"
			if strings.HasPrefix(moved[patch], "cluster") {
				moved[patch] = "# A new line.\n" + moved[patch]
			}
			later, _ := moved.load(key)
			found := deadLines(t, engine, fleet, later, key.Identities)
			require.Len(t, found, len(test.want))
			for _, f := range found {
				require.True(t, f.Inherited(), f.String())
			}
		})
	}
}

func TestDeadField_RefusesAnEdit(t *testing.T) {
	fleet := func(domain string) *schema.Fleet {
		return input{patch: "cluster: {network: {dnsDomain: old.example}}", cluster: []string{"  patches:", "  network: {dnsDomain: " + domain + "}\n  patches:"}}.load(t)
	}
	found, err := validate.NewConfigFindings(fleet("a.example"), fleet("b.example"), "prod", nil)
	require.NoError(t, err)
	require.Len(t, found, 1)
}

func TestInvisibleCharacter_IsNamed(t *testing.T) {
	for text, want := range map[string]string{
		"hostname:~w-1\n":                    ":9:12",
		"hostname:~w-1\n  approved: false\n": ":9:12",
		"hostname~: w-1\n":                   ":9:11",
		"hostname: ~w-1\n":                   ":9:13",
		"install:~\n    disk: /dev/sda\n":    ":9:11",
		"install:\n    disk:~/dev/sda\n":     ":10:10",
		"install:\n    disk:~/dev/sda\n\n    # A comment.\n    wipe: true\n": ":10:10",
		"install: {disk:~/dev/sda}\n":                                        ":9:18",
		"taints:\n  -~a:NoSchedule\n":                                        ":10:4",
	} {
		_, problems := lines{"c/w-1.yaml": "  " + strings.ReplaceAll(text, "~", "\u00a0")}.load(fleettest.Key{})
		require.Len(t, problems, 1, text)
		require.Regexp(t, "^c/w-1.yaml"+want+`: .*no-break space \(U\+00A0\)`, validate.FromProblems(problems)[0].String(), text)
	}
	for _, patch := range []string{"machine:\n  type:\u00a0a\n", "machine:\n  type:\u00a0a\n  env: {}\n"} {
		got, err := validate.RenderConfigs(input{patch: patch}.load(t), nil)
		require.NoError(t, err)
		require.Len(t, got.Findings, 1)
		require.Regexp(t, "^patch.yaml:2:8: .*no-break space", got.Findings[0].String())
	}
}

func TestTolerateReverts(t *testing.T) {
	engine, err := validate.NewForOnce()
	require.NoError(t, err)
	key := fleettest.NewKey()
	clean, _ := lines{}.load(key)
	mistaken, _ := lines{"c/registry.age": "a", "c/cluster.yaml": "  network: {dnsDomain: new.example}\n", "c/patch.yaml": "cluster: {network: {dnsDomain: old.example}}"}.load(key)
	for want, earlier := range map[validate.Severity][]*schema.Fleet{validate.Error: {clean}, validate.Warning: {clean, mistaken}} {
		found := deadLines(t, engine, clean, mistaken, nil)
		engine.TolerateReverts(found, mistaken, nil, func(...string) iter.Seq[*schema.Fleet] { return slices.Values(earlier) })
		require.Len(t, found, 2)
		for _, f := range found {
			require.Equal(t, want, f.Severity, f.String())
		}
	}
}
