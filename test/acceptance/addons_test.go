package acceptance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/yaml"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// addon is what the run installs into Kubernetes, from a manifest or by the user's command.
type addon struct {
	// name is the prefix of its variables.
	name                    string
	file, manifest, command string
	objects                 []*unstructured.Unstructured
}

func (a *addon) given() bool { return len(a.objects) > 0 || a.command != "" }

// load parses the manifest, if any.
func (a *addon) load() error {
	if a.file != "" && a.command != "" {
		return fmt.Errorf("set %s_MANIFEST or %[1]s_COMMAND, not both", a.name)
	}
	if a.file != "" {
		data, err := os.ReadFile(a.file)
		if err != nil {
			return fmt.Errorf("%s_MANIFEST: %w", a.name, err)
		}
		a.manifest = string(data)
	}
	decoder := yaml.NewYAMLOrJSONDecoder(strings.NewReader(a.manifest), 4096)
	for n := 1; ; n++ {
		o := &unstructured.Unstructured{}
		switch err := decoder.Decode(&o.Object); {
		case errors.Is(err, io.EOF) && a.file != "" && len(a.objects) == 0:
			return fmt.Errorf("%s_MANIFEST: %s has no objects", a.name, a.file)
		case errors.Is(err, io.EOF):
			return nil
		case err == nil && len(o.Object) == 0:
		case err != nil || o.GetKind() == "" || o.GetName() == "":
			return fmt.Errorf("%s_MANIFEST: %s: document %d: %w", a.name, a.file, n, cmp.Or(err, errors.New("it needs a kind and a name")))
		default:
			a.objects = append(a.objects, o)
		}
	}
}

func (c *cluster) install(t *testing.T, a addon) {
	if a.command != "" {
		ctx, cancel := context.WithTimeout(t.Context(), c.wait)
		defer cancel()
		// The command is the user's, and needs the user's directory and tools.
		cmd := exec.CommandContext(ctx, "sh", "-c", a.command)
		cmd.Env, cmd.Stdout = append(os.Environ(), "KUBECONFIG="+c.path("kubeconfig")), t.Output()
		cmd.Stderr = cmd.Stdout
		require.NoError(t, cmd.Run(), "%s_COMMAND", a.name)
		return
	}
	// An object may need a namespace or a CRD that comes later, so each round tries all of them.
	c.await(t, "the "+a.name+" manifest to apply", func(ctx context.Context) (failures error) {
		api, err := client.New(c.machines[0].kubeconfig, client.Options{HTTPClient: c.machines[0].http})
		if err != nil {
			return err
		}
		for _, o := range a.objects {
			o = o.DeepCopy()
			if namespaced, _ := api.IsObjectNamespaced(o); namespaced && o.GetNamespace() == "" {
				o.SetNamespace(metav1.NamespaceDefault)
			}
			failures = errors.Join(failures, api.Apply(ctx, client.ApplyConfigurationFromUnstructured(o), client.FieldOwner(clusterName), client.ForceOwnership))
		}
		return failures
	})
}
