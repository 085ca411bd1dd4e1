package uicmd

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"time"

	"ichor.maesh.dev/cmd/ichor/internal/command/accesscmd"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/command/diagnosecmd"
	"ichor.maesh.dev/cmd/ichor/internal/command/statuscmd"
	"ichor.maesh.dev/cmd/ichor/internal/operate/diagnose"
	"ichor.maesh.dev/cmd/ichor/internal/operate/operator"
	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/network/nodeproxy"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/compare"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/secretbundle"
)

// downloadKubeconfig issues what 'ichor kubeconfig' does by default.
func downloadKubeconfig(a *cli.App, f *uiFlags) operator.Download {
	return func(ctx context.Context, w *submit.Workspace, cluster *schema.TalosCluster) (operator.File, error) {
		identities, err := f.state.Load()
		if err != nil {
			return operator.File{}, err
		}
		bundle, err := reconcile.OpenBundle(w.Fleet, cluster, identities)
		if err != nil {
			return operator.File{}, err
		}
		name := cluster.Metadata.Name
		if bundle.Rotation().Authority == secretbundle.AuthorityKubernetes {
			bundle = a.BundleInUse(ctx, w.Fleet.MachinesOf(name), bundle)
		}
		options := &accesscmd.KubeconfigFlags{User: cli.WhoIsHere(), Groups: []string{secretbundle.GroupMasters}, Life: time.Hour}
		issued, err := accesscmd.MintKubernetes(a, options, compare.New(w.Fleet, cluster, bundle, identities, "").Endpoint(), bundle)
		if err != nil {
			return operator.File{}, err
		}
		if proxy, _ := nodeproxy.Of(ctx); proxy != nil {
			issued.Cluster.ProxyURL = proxy.URL()
		}
		text, err := accesscmd.KubeconfigText(name, options.User, issued.Cluster, issued.User)
		return operator.File{Name: name + ".kubeconfig", Data: text, Note: fmt.Sprintf("It holds a private key, and expires at %s. For one that renews itself, run 'ichor kubeconfig %s --exec --merge'.",
			issued.Expires.UTC().Format("15:04 UTC"), name)}, err
	}
}

// maxDownload bounds a support bundle that the UI and the browser hold in memory.
const maxDownload = 256 << 20

// downloadSupport collects what 'ichor support' does by default.
func downloadSupport(a *cli.App, f *uiFlags) operator.Download {
	return func(ctx context.Context, w *submit.Workspace, object *schema.TalosCluster) (operator.File, error) {
		name := object.Metadata.Name
		cluster, err := diagnose.Open(w.Fleet, name, f.state.Identities)
		if err != nil {
			return operator.File{}, err
		}
		defer cluster.Close()
		recipients, err := cluster.Recipients(w.Tree())
		if err != nil {
			return operator.File{}, failure.New(err, "commit a recipients.txt beside the secrets bundle, or run 'ichor support "+name+" --plain'")
		}
		options := &diagnosecmd.SupportFlags{StatusFlags: statuscmd.StatusFlags{State: f.state, Fleet: w.Dir(), Paths: a.Paths}, Tail: diagnosecmd.SupportTail, Caveats: w.Warnings}
		machines, file := w.Fleet.MachinesOf(name), operator.File{Name: diagnosecmd.SupportName(a, name) + ".age"}
		out := &boundedBuffer{limit: maxDownload}
		err = diagnosecmd.WriteEncrypted(out, recipients, func(w io.Writer) error {
			reached, problems, err := diagnosecmd.WriteSupport(ctx, a, w, options, cluster, name, machines)
			file.Note = fmt.Sprintf("%d of %s responded. ", reached, plural.Count(len(machines), "machine"))
			if len(problems) > 0 {
				file.Note += "errors.txt lists what is missing. "
			}
			return err
		})
		if err != nil {
			return operator.File{}, failure.New(cluster.Scrubber.Error(err), "run 'ichor support "+name+"'")
		}
		file.Data = out.data.Bytes()
		file.Note += "To open it, run: age -d -i " + remedy.Quote(f.state.Identities[0]) + " -o support.zip " + file.Name
		return file, nil
	}
}

type boundedBuffer struct {
	data  bytes.Buffer
	limit int
}

func (b *boundedBuffer) Write(p []byte) (int, error) {
	if b.data.Len()+len(p) > b.limit {
		return 0, fmt.Errorf("the download is larger than %d MiB", b.limit>>20)
	}
	return b.data.Write(p)
}
