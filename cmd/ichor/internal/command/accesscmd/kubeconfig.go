package accesscmd

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/kubemerge"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/userconfig"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/network/nodeproxy"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/reconcile/compare"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/secretbundle"
)

// KubeconfigFlags are the command line of kubeconfig.
type KubeconfigFlags struct {
	fleet, User, out string
	identities       []string
	Groups           []string
	Life             time.Duration
	nextCA, merge    bool

	exec, execCredential     bool
	oidcIssuer, oidcClientID string
	oidcScopes               []string
	oidcSecretFile           string
}

func KubeconfigCommand(a *cli.App) *cobra.Command {
	f := &KubeconfigFlags{}
	cmd := &cobra.Command{
		Use:   "kubeconfig CLUSTER",
		Short: "Create a kubeconfig",
		Long: `Issues a client certificate from the cluster's Kubernetes CA. It contacts a node only during a
rotation of that CA. The server is the cluster's spec.endpoint. Files are written with mode 0600.

With --merge, the cluster is added to your kubeconfig (KUBECONFIG, ~/.kube/config or --out), and
becomes its current context. If another cluster has its name there, it gets a suffix such as -1.

The default group, system:masters, bypasses RBAC. The certificate can be revoked only by rotating
the CA.

With --exec, the kubeconfig holds no key: kubectl runs Ichor to renew the certificate, which needs
the checkout and the age identity. With --oidc-issuer, it holds no key and needs neither: each
user signs in with the kubelogin plugin, so the file can be shared.`,
		Example: `  ichor kubeconfig prod --exec --merge
  ichor kubeconfig prod --age-identity key.txt --user alice@example.com --out ~/prod.kubeconfig
  ichor kubeconfig prod --oidc-issuer https://id.example.com --oidc-client-id kubernetes --out prod.kubeconfig`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return kubeconfig(a, cmd, f, args[0]) },
	}
	flags := cmd.Flags()
	flags.StringVar(&f.fleet, "fleet", ".", "checkout of the fleet repository")
	flags.StringSliceVar(&f.identities, "age-identity", nil, "age identity or SSH key file that decrypts secrets (may be repeated)")
	flags.StringVar(&f.User, "user", "", "Kubernetes user name, shown in audit logs (default: your login name)")
	flags.StringSliceVar(&f.Groups, "group", []string{secretbundle.GroupMasters}, "Kubernetes group (may be repeated)")
	flags.DurationVar(&f.Life, "ttl", time.Hour, "lifetime of the certificate, at most 24h")
	flags.BoolVar(&f.nextCA, "next-ca", false, "use the CA of the next secrets bundle, during a rotation (default: ask the control planes)")
	flags.StringVar(&f.out, "out", "", "output file (default: standard output, unless it is a terminal)")
	flags.BoolVar(&f.merge, "merge", false, "add the cluster to your kubeconfig, or refresh it there")
	flags.BoolVar(&f.exec, "exec", false, "write a kubeconfig that renews its certificate by running Ichor")
	flags.StringVar(&f.oidcIssuer, "oidc-issuer", "", "write a kubeconfig that signs in with this OpenID Connect provider")
	flags.StringVar(&f.oidcClientID, "oidc-client-id", "", "ID of a public client at the provider")
	flags.StringVar(&f.oidcSecretFile, "oidc-shared-secret-file", "", "file with a client secret to put in the kubeconfig, as Google's desktop clients need; requires --out or --merge")
	flags.StringSliceVar(&f.oidcScopes, "oidc-scope", []string{"email"}, "scope to request besides openid (may be repeated)")
	flags.BoolVar(&f.execCredential, "exec-credential", false, "print a certificate for kubectl")
	flags.Lookup("exec-credential").Hidden = true // Only saved kubeconfigs pass it.
	return cmd
}

func kubeconfig(a *cli.App, cmd *cobra.Command, f *KubeconfigFlags, name string) error {
	if f.User == "" {
		f.User = cli.WhoIsHere()
	}
	oidc := f.oidcIssuer != "" || f.oidcClientID != "" || f.oidcSecretFile != ""
	switch {
	case f.execCredential:
		return printCredential(a, cmd, f, name)
	case oidc && (f.exec || cmd.Flags().Changed("group")):
		return failure.New(errors.New("--oidc-issuer cannot be used with --exec or --group"), "omit them; the provider names the user and the groups")
	case !oidc && !f.exec && !f.merge:
		if err := a.KeyNeedsFile(f.out, "kubeconfig"); err != nil {
			return err
		}
	}
	issued, err := issueKubernetes(a, cmd, f, name)
	if err != nil {
		return err
	}
	c := cli.Credential{Out: f.out, What: "kubeconfig", Cluster: name, Replaces: OnlyKubernetes, Merge: "or add --merge if it is a kubeconfig"}
	switch {
	case oidc:
		f.User = "oidc"
		issued.User, err = f.oidcUser()
	case f.exec:
		issued.User, err = f.renewingUser(name, issued)
	default:
		c.Life = f.Life
	}
	if err != nil {
		return err
	}
	// A shared file must not name one person's tunnel.
	if proxy, _ := nodeproxy.Of(nodeproxy.Select(cmd.Context(), name)); proxy != nil && !oidc {
		issued.Cluster.ProxyURL = proxy.URL()
	}
	c.Public = c.Life == 0 && f.oidcSecretFile == ""
	if f.merge {
		return mergeKubeconfig(a, c, kubemerge.Access{ClusterID: issued.clusterID, ClusterName: name, UserName: f.User,
			Cluster: issued.Cluster, User: issued.User, Secret: !c.Public, KeepProxy: oidc})
	}
	if c.Text, err = KubeconfigText(name, f.User, issued.Cluster, issued.User); err != nil {
		return failure.New(err, "")
	}
	return a.WriteCredential(c)
}

func mergeKubeconfig(a *cli.App, c cli.Credential, access kubemerge.Access) error {
	files := []string{c.Out}
	if c.Out == "" {
		files = kubemerge.Files(a.Getenv, userconfig.Home(a.Getenv))
	}
	merged, err := kubemerge.Merge(files, access)
	if err != nil {
		return err
	}
	fmt.Fprintf(a.Err, "Merged %s into %s; the current context is %s\n", a.Clean(c.Cluster), a.Clean(merged.File), a.Clean(merged.Context))
	if c.Life > 0 {
		fmt.Fprintf(a.Err, "Its certificate expires at %s; with --exec, it renews itself\n", a.Clock.Now().Add(c.Life).UTC().Format(time.RFC3339))
	}
	return nil
}

// kubernetesAccess is a cluster's server and a certificate for it.
type kubernetesAccess struct {
	clusterID string
	Cluster   *clientcmdapi.Cluster
	User      *clientcmdapi.AuthInfo
	Expires   time.Time
}

func issueKubernetes(a *cli.App, cmd *cobra.Command, f *KubeconfigFlags, name string) (*kubernetesAccess, error) {
	fleet, cluster, bundle, err := a.OpenCluster(cmd, f.fleet, name, f.identities, f.nextCA, secretbundle.AuthorityKubernetes)
	if err != nil {
		return nil, err
	}
	identities, err := sealed.LoadIdentities(f.identities...)
	if err != nil {
		return nil, failure.New(err, "")
	}
	return MintKubernetes(a, f, compare.New(fleet, cluster, bundle, identities, "").Endpoint(), bundle)
}

func MintKubernetes(a *cli.App, f *KubeconfigFlags, endpoint string, bundle *secretbundle.Bundle) (*kubernetesAccess, error) {
	minted, err := bundle.MintKubernetes(f.User, f.Groups, f.Life, a.Clock.Now())
	if err != nil {
		return nil, failure.New(err, "")
	}
	key, err := x509.MarshalPKCS8PrivateKey(minted.PrivateKey)
	if err != nil {
		return nil, failure.New(fmt.Errorf("encoding the key of the kubeconfig: %w", err), "")
	}
	return &kubernetesAccess{
		clusterID: schema.ClusterID(bundle.ClusterID()),
		Cluster:   &clientcmdapi.Cluster{Server: endpoint, CertificateAuthorityData: bundle.KubernetesCA()},
		User: &clientcmdapi.AuthInfo{
			ClientCertificateData: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: minted.Leaf.Raw}),
			ClientKeyData:         pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}),
		},
		Expires: minted.Leaf.NotAfter,
	}, nil
}

// KubeconfigText gives a kubeconfig with one context, called USER@CLUSTER as Talos's own are.
func KubeconfigText(name, userName string, cluster *clientcmdapi.Cluster, user *clientcmdapi.AuthInfo) ([]byte, error) {
	context := userName + "@" + name
	made := clientcmdapi.NewConfig()
	made.Clusters[name], made.AuthInfos[context] = cluster, user
	made.Contexts[context] = &clientcmdapi.Context{Cluster: name, AuthInfo: context, Namespace: "default"}
	made.CurrentContext = context
	text, err := clientcmd.Write(*made)
	if err != nil {
		return nil, fmt.Errorf("encoding the kubeconfig: %w", err)
	}
	return text, nil
}

// OnlyKubernetes says whether a text is a kubeconfig of one cluster and one user, as written here.
func OnlyKubernetes(text []byte, cluster string) bool {
	parsed, err := clientcmd.Load(bytes.Clone(text))
	if err != nil || len(parsed.Clusters) != 1 || len(parsed.AuthInfos) != 1 || len(parsed.Contexts) != 1 {
		return false
	}
	return parsed.Clusters[cluster] != nil
}
