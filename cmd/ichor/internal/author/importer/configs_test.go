package importer

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReadConfigs(t *testing.T) {
	c, _ := newCluster(t, "v1.13", "v1.13.6")
	c.patch(t, "{apiVersion: v1alpha1, kind: LinkConfig, name: eth1, addresses: [{address: 10.9.0.1/24}]}", cp)
	c.patch(t, "{apiVersion: v1alpha1, kind: LinkConfig, name: eth0, addresses: [{address: 10.0.0.1/24}], routes: [{gateway: 10.0.0.254}]}", cp)
	c.patch(t, "machine: {nodeAnnotations: {example.com/a: planted}}", cp, w1)
	options := ConfigsOptions{Dir: t.TempDir(), Files: Files{ReadFile: os.ReadFile}}
	write := func(name, text string) {
		require.NoError(t, os.WriteFile(filepath.Join(options.Dir, name), []byte(text), 0o600))
	}
	read := func() (*Fleet, error) {
		source, err := ReadConfigs(t.Context(), options)
		if err != nil {
			return nil, err
		}
		return mustBuild(t, source), nil
	}
	refused := func(want string) {
		_, err := read()
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "planted")
	}
	encode := func(c fakeCluster, address string) string {
		text, err := c[address].Active.EncodeString()
		require.NoError(t, err)
		return text
	}

	write("patch.yaml", "machine: {time: {}}")
	refused("contains no full machine config")
	write("main.tf", `data "talos_machine_configuration" "a" {}`)
	refused("main.tf is a Terraform configuration")
	write("worker.yaml", encode(c, w1))
	refused("only workers' configs")
	write("controlplane.yaml", encode(c, cp))
	refused("worker.yaml: the config has no static address")
	other, _ := newCluster(t, "v1.13", "v1.13.6")
	write("talm.yaml", encode(other, w1))
	refused("different secrets")
	write("talm.yaml", "version: v1alpha1\nmachine:\n  token: a\n  time: planted\n")
	refused("talm.yaml:4: the config has an unknown field")
	write("talm.yaml", `# talm: nodes=["10.0.0.7"], endpoints=[]`+"\n"+encode(c, w1))
	options.Addresses = map[string][]string{"worker.yaml": {w1, w2}, "typo.yaml": {w1}}
	refused("--address names typo.yaml")

	delete(options.Addresses, "typo.yaml")
	require.NoError(t, os.MkdirAll(filepath.Join(options.Dir, "workers/rack"), 0o700))
	for _, name := range []string{"workers/rack/a.yaml", "workers/b.yaml", "c.conf", ".d.yaml"} {
		write(name, encode(c, w1))
	}
	fleet, err := read()
	require.NoError(t, err)
	for name, address := range map[string]string{"controlplane": cp, "worker": w1, "worker-2": w2, "talm": "10.0.0.7"} {
		require.Contains(t, string(fleet.files["machines/"+name+".yaml"]), "endpoint: "+address+"\n")
	}
	require.Contains(t, string(fleet.files["patches/all/node.yaml"]), "planted")
	require.Regexp(t, "(?s)patch.yaml: skipped.*the first of several addresses", strings.Join(fleet.Notes, "\n"))
	require.Regexp(t, `(?s)\.d.yaml: skipped.*c.conf: skipped.*main.tf: skipped.*workers: skipped b.yaml.* rack/a.yaml`, strings.Join(fleet.Notes, "\n"))

	options.Private = func(string) (string, error) { return "Git ignores the file", nil }
	refused("its values count as secret")
	options.Addresses["controlplane.yaml"], options.Addresses["talm.yaml"] = []string{cp}, []string{"10.0.0.7"}
	fleet, err = read()
	require.NoError(t, err)
	for name, text := range fleet.files {
		if !strings.HasSuffix(name, ".age") {
			require.NotRegexp(t, `planted|10\.9\.0\.1|10\.0\.0\.10|/dev/sda`, fmt.Sprint(string(text), fleet.Notes), name)
		}
	}
	options.Public = []string{options.Dir}
	fleet, err = read()
	require.NoError(t, err)
	require.Contains(t, string(fleet.files["patches/all/node.yaml"]), "planted")
}
