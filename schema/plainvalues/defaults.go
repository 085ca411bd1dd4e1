package plainvalues

import (
	"slices"
	"strings"

	"github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	"github.com/siderolabs/talos/pkg/machinery/config/generate"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/siderolabs/talos/pkg/machinery/role"
)

// builtIn has the defaults that no generated config lists, and the words of commands.
var builtIn = slices.Concat(role.All.Strings(), commandWords, []string{
	"127.0.0.1", "0.0.0.0", "0.0.0.0/0", "kube-apiserver", "kube-controller-manager", "kube-scheduler",
})

// commandWords are the fixed words of the commands that messages print. Their other words are flags,
// which are never hidden, or come from plain files.
var commandWords = strings.Fields(`accept approve backup bootstrap cancel checkout cilium cluster daemonset defrag delete
	describe disarm kube-proxy kube-system kubectl kubelet manifests migrate operation reboot reclaim rejoin remove
	remove-member restart restart-service restore resume revert rollback rollout rotate rotate-ca secrets shutdown status system-disk
	talosctl uncordon upgrade upgrade-k8s`)

// release has what Talos's defaults depend on.
type release struct{ contract, kubernetes string }

// addDefaults adds the values of the configs that Talos generates without secrets and patches.
func (v *Values) addDefaults(of release) {
	if v.defaults[of] {
		return
	}
	v.defaults[of] = true
	for _, kind := range []machine.Type{machine.TypeControlPlane, machine.TypeWorker} {
		// Validation reports a version that is invalid.
		if text, err := defaultConfig(of, kind); err == nil {
			v.AddPatch(text)
		}
	}
}

func defaultConfig(of release, kind machine.Type) ([]byte, error) {
	contract, err := config.ParseContractFromVersion(of.contract)
	if err != nil {
		return nil, err
	}
	none := &x509.PEMEncodedCertificateAndKey{}
	empty := &secrets.Bundle{
		Cluster: &secrets.Cluster{}, Secrets: &secrets.Secrets{}, TrustdInfo: &secrets.TrustdInfo{},
		Certs: &secrets.Certs{Etcd: none, K8s: none, K8sAggregator: none, K8sServiceAccount: &x509.PEMEncodedKey{}, OS: none},
	}
	input, err := generate.NewInput("", "https://localhost:6443", strings.TrimPrefix(of.kubernetes, "v"),
		generate.WithVersionContract(contract), generate.WithSecretsBundle(empty))
	if err != nil {
		return nil, err
	}
	generated, err := input.Config(kind)
	if err != nil {
		return nil, err
	}
	return generated.EncodeBytes(encoder.WithComments(encoder.CommentsDisabled))
}
