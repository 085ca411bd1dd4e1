package render

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/generate"

	"ichor.maesh.dev/talos/machineconfig/canonical"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
	"ichor.maesh.dev/talos/secretbundle"
)

// oldestContract is the minor version of the oldest contract that configs can be generated for.
const oldestContract = 1

// ContractOf estimates the version contract with which a config was generated: the one whose output
// is closest line by line, preferring the newest. An existing cluster needs this value in
// TalosCluster.spec.contract for the rendered configs to match its machines. It returns "" if data
// is not a control plane config.
func ContractOf(data []byte) string {
	imported, err := ImportBundle(data)
	if err != nil {
		return ""
	}
	active, err := configloader.NewFromBytes(data)
	if err != nil || active.RawV1Alpha1() == nil {
		return ""
	}
	text, err := canonical.Text(active)
	if err != nil {
		return ""
	}
	best, fewest := "", math.MaxInt
	for minor := talosrelease.NewestContract.Minor; minor >= oldestContract; minor-- {
		contract := &config.VersionContract{Major: 1, Minor: minor}
		if imported.Secrets().Secrets.SecretboxEncryptionSecret != "" && !contract.SecretboxEncryptionSupported() {
			break // Patches that delete defaults make a config look older, but this one would lose the key.
		}
		generated, err := generatedLike(active, imported, contract)
		if err != nil {
			continue
		}
		candidate, err := canonical.Text(generated)
		if err != nil {
			continue
		}
		if differing := differingLines(text, candidate); differing < fewest {
			best, fewest = fmt.Sprintf("v1.%d", minor), differing
		}
	}
	return best
}

// generatedLike generates what the machinery would for the same cluster under a contract.
func generatedLike(active config.Provider, bundle *secretbundle.Bundle, contract *config.VersionContract) (config.Provider, error) {
	cluster := active.K8sClusterConfig()
	if cluster == nil || cluster.ClusterEndpoint() == nil {
		return nil, errors.New("the config has no cluster endpoint")
	}
	_, version := imagename.Split(active.K8sKubeletConfig().Image())
	input, err := generate.NewInput(cluster.ClusterName(), cluster.ClusterEndpoint().String(), strings.TrimPrefix(version, "v"),
		generate.WithSecretsBundle(bundle.Secrets()), generate.WithVersionContract(contract))
	if err != nil {
		return nil, err
	}
	return input.Config(active.Machine().Type())
}

// differingLines counts the lines that stand in one text and not in the other.
func differingLines(a, b []byte) int {
	count := map[string]int{}
	for _, line := range bytes.Split(a, []byte("\n")) {
		count[string(line)]++
	}
	for _, line := range bytes.Split(b, []byte("\n")) {
		count[string(line)]--
	}
	differing := 0
	for _, n := range count {
		differing += max(n, -n)
	}
	return differing
}
