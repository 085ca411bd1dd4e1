package importer

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"

	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/yaml/yamllimit"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/configparse"
	"ichor.maesh.dev/talos/render"
)

// ClusterOptions locate a running cluster.
type ClusterOptions struct {
	Talosconfig []byte
	// Context defaults to the talosconfig's current one.
	Context string
	// Nodes, if set, are the only addresses that are contacted.
	Nodes []string
}

// ReadCluster reads a running cluster. It changes nothing on the nodes.
func ReadCluster(ctx context.Context, options ClusterOptions) (*Source, error) {
	credentials, addresses, err := parseTalosconfig(options.Talosconfig, options.Context)
	if err != nil {
		return nil, err
	}
	if len(options.Nodes) > 0 {
		addresses = options.Nodes
	}
	if len(addresses) == 0 {
		return nil, failure.New(errors.New("the talosconfig has no endpoints or nodes"), "list the nodes with --nodes")
	}
	text, seed, err := readControlPlane(ctx, addresses, credentials)
	if err != nil {
		return nil, err
	}
	source := &Source{Contract: render.ContractOf(text), Unclassified: true}
	if source.Bundle, err = render.ImportBundle(text); err != nil {
		return nil, fmt.Errorf("%s: %w", seed, err)
	}
	client := talos.NewClient(source.Bundle, talos.ClientOptions{ReadOnly: true})
	defer client.Close()
	if err := source.discover(ctx, client, seed, addresses, len(options.Nodes) > 0); err != nil {
		return source, err
	}
	return source, nil
}

// parseTalosconfig omits the causes of its errors, because they may quote a key.
func parseTalosconfig(data []byte, name string) (*tls.Config, []string, error) {
	if err := yamllimit.Check(data); err != nil {
		return nil, nil, fmt.Errorf("the talosconfig: %w", err)
	}
	var parsed clientconfig.Config
	if err := yaml.Unmarshal(data, &parsed); err != nil || len(parsed.Contexts) == 0 {
		return nil, nil, errors.New("the file is not a talosconfig")
	}
	name = cmp.Or(name, parsed.Context)
	selected := parsed.Contexts[name]
	if selected == nil {
		return nil, nil, failure.New(fmt.Errorf("the talosconfig has no context %q", name), "choose one with --context")
	}
	decode := func(text string) []byte {
		data, _ := base64.StdEncoding.DecodeString(text) // Damage fails the checks below.
		return data
	}
	roots := x509.NewCertPool()
	certificate, err := tls.X509KeyPair(decode(selected.Crt), decode(selected.Key))
	if err != nil || !roots.AppendCertsFromPEM(decode(selected.CA)) {
		return nil, nil, fmt.Errorf("context %q of the talosconfig needs a valid ca, crt and key", name)
	}
	return &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{certificate}}, slices.Concat(selected.Nodes, selected.Endpoints), nil
}

// readControlPlane returns the config and address of the first control plane that responds.
func readControlPlane(ctx context.Context, addresses []string, credentials *tls.Config) ([]byte, string, error) {
	client := talos.NewClient(nil, talos.ClientOptions{ReadOnly: true})
	defer client.Close()
	cause := errors.New("all addresses belong to workers")
	for _, address := range addresses {
		active, err := client.ReadConfig(ctx, talos.Target{Name: "node", Endpoint: address}, credentials)
		if _, unreadable := errors.AsType[*configparse.Error](err); unreadable {
			return nil, "", fmt.Errorf("%s: %w", address, err)
		}
		if err != nil {
			cause = err
		} else if active != nil && active.RawV1Alpha1() != nil && active.Machine().Type().IsControlPlane() {
			text, err := active.Bytes()
			return text, address, err
		}
	}
	return nil, "", failure.New(fmt.Errorf("cannot read the config of a control plane: %w", cause),
		"use a talosconfig with the os:admin role and the address of a control plane")
}
