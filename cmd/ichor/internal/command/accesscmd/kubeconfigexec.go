package accesscmd

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	clientauth "k8s.io/client-go/pkg/apis/clientauthentication/v1"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/localpath"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/secretfile"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/file/userfile"
	"ichor.maesh.dev/internal/helper/failure"
)

// execArguments returns the command line that kubectl runs for a certificate. Its paths are
// absolute, because kubectl runs it from any directory.
func (f *KubeconfigFlags) execArguments(cluster string) ([]string, error) {
	fleet, err := filepath.Abs(f.fleet)
	args := []string{"kubeconfig", cluster, "--exec-credential", "--fleet=" + fleet, "--user=" + f.User, "--ttl=" + f.Life.String()}
	for _, group := range f.Groups {
		args = append(args, "--group="+group)
	}
	if len(f.Groups) == 0 {
		args = append(args, "--group=") // Without the flag, the certificate would bypass RBAC.
	}
	for _, file := range f.identities {
		identity, pathErr := filepath.Abs(file)
		args, err = append(args, "--age-identity="+identity), errors.Join(err, pathErr)
	}
	if f.nextCA {
		return nil, failure.New(errors.New("--exec cannot be used with --next-ca, which ends with the rotation"), "omit --next-ca")
	}
	return args, err
}

// renewingUser returns a user whose certificate kubectl gets from this program. It replaces the
// cached certificate, which may be from an earlier CA.
func (f *KubeconfigFlags) renewingUser(cluster string, issued *kubernetesAccess) (*clientcmdapi.AuthInfo, error) {
	args, err := f.execArguments(cluster)
	if err != nil {
		return nil, err
	}
	if _, err := saveCredential(args, issued.User, issued.Expires); err != nil {
		return nil, err
	}
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}
	// A link on PATH outlives an upgrade by a package manager, and its target does not.
	if link, err := exec.LookPath("ichor"); err == nil && filepath.IsAbs(link) && localpath.SameFile(link, program) {
		program = link
	}
	return &clientcmdapi.AuthInfo{Exec: &clientcmdapi.ExecConfig{
		APIVersion: clientauth.SchemeGroupVersion.String(), Command: program, Args: args, InteractiveMode: clientcmdapi.IfAvailableExecInteractiveMode,
	}}, nil
}

// oidcUser returns a user whose token kubectl gets from the kubelogin plugin.
func (f *KubeconfigFlags) oidcUser() (*clientcmdapi.AuthInfo, error) {
	if issuer, err := url.Parse(f.oidcIssuer); err != nil || issuer.Scheme != "https" || issuer.Host == "" || issuer.User != nil || f.oidcClientID == "" {
		return nil, failure.New(errors.New("--oidc-issuer must be an https URL, and needs --oidc-client-id"), "use the values that the API server is configured with")
	}
	args := []string{"oidc-login", "get-token", "--oidc-issuer-url=" + f.oidcIssuer, "--oidc-client-id=" + f.oidcClientID}
	if f.oidcSecretFile != "" {
		text, err := cli.ReadAtMost(f.oidcSecretFile, cli.MaxTokenFile)
		if err != nil {
			return nil, failure.New(fmt.Errorf("--oidc-shared-secret-file: %w", err), "")
		}
		secret, err := userfile.Token(text)
		wouldBePrinted := f.out == "" && !f.merge
		if err != nil || secret == "" || wouldBePrinted {
			return nil, failure.New(errors.New("--oidc-shared-secret-file needs a file with one secret and nothing else, and --out or --merge"), "")
		}
		args = append(args, "--oidc-client-secret="+secret)
	}
	for _, scope := range f.oidcScopes {
		args = append(args, "--oidc-extra-scope="+scope)
	}
	return &clientcmdapi.AuthInfo{Exec: &clientcmdapi.ExecConfig{
		APIVersion: clientauth.SchemeGroupVersion.String(), Command: "kubectl", Args: args, InteractiveMode: clientcmdapi.IfAvailableExecInteractiveMode,
	}}, nil
}

// credentialCache returns the file that keeps the certificate for a command line, or "".
func credentialCache(args []string) string {
	dir, err := os.UserCacheDir()
	if err != nil {
		return ""
	}
	return filepath.Join(dir, "ichor", "kubectl", fmt.Sprintf("%x.json", sha256.Sum256(fmt.Appendf(nil, "%q", args))))
}

// saveCredential encodes a certificate for kubectl and caches it. Without a cache, each call is
// only slower.
func saveCredential(args []string, user *clientcmdapi.AuthInfo, expires time.Time) ([]byte, error) {
	data, err := json.Marshal(clientauth.ExecCredential{
		TypeMeta: metav1.TypeMeta{APIVersion: clientauth.SchemeGroupVersion.String(), Kind: "ExecCredential"},
		Status: &clientauth.ExecCredentialStatus{
			ExpirationTimestamp: &metav1.Time{Time: expires}, ClientCertificateData: string(user.ClientCertificateData), ClientKeyData: string(user.ClientKeyData),
		},
	})
	if file := credentialCache(args); err == nil && file != "" && os.MkdirAll(filepath.Dir(file), 0o700) == nil {
		_ = secretfile.Write(file, true, secretfile.Bytes(data))
	}
	return data, err
}

// printCredential answers kubectl. It decrypts the bundle only when less than a quarter of the
// cached certificate's lifetime is left.
func printCredential(a *cli.App, cmd *cobra.Command, f *KubeconfigFlags, cluster string) error {
	if err := a.KeyNeedsFile("", "credential"); err != nil {
		return err
	}
	args, err := f.execArguments(cluster)
	if err != nil {
		return err
	}
	var cached clientauth.ExecCredential
	data, err := cli.ReadAtMost(credentialCache(args), cli.MaxSecretFile)
	if err != nil || json.Unmarshal(data, &cached) != nil || cached.Status == nil || cached.Status.ExpirationTimestamp == nil ||
		cached.Status.ExpirationTimestamp.Sub(a.Clock.Now()) < f.Life/4 {
		issued, err := issueKubernetes(a, cmd, f, cluster)
		if err != nil {
			return err
		}
		if data, err = saveCredential(args, issued.User, issued.Expires); err != nil {
			return failure.New(err, "")
		}
	}
	return secretfile.Print(a.Data(), secretfile.Bytes(data))
}
