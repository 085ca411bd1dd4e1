package fleettest

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"ichor.maesh.dev/talos/secretbundle"
)

// Readiness asks the API servers of a cluster for /readyz, independently of Ichor's client.
type Readiness struct{ client *http.Client }

// NewReadiness returns a probe with an administrator's certificate that is valid for an hour.
func NewReadiness(bundle *secretbundle.Bundle) (*Readiness, error) {
	certificate, err := bundle.MintKubernetes("probe", []string{secretbundle.GroupMasters}, time.Hour, time.Now())
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(bundle.KubernetesCA())
	config := &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{certificate}}
	return &Readiness{&http.Client{Transport: &http.Transport{TLSClientConfig: config}, Timeout: 15 * time.Second}}, nil
}

// Close closes the connections.
func (r *Readiness) Close() { r.client.CloseIdleConnections() }

// Check returns nil if the API server on a host is ready. If it responds otherwise, the error lists its failing checks.
func (r *Readiness) Check(ctx context.Context, host string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+net.JoinHostPort(host, "6443")+"/readyz", nil)
	if err != nil {
		return err
	}
	response, err := r.client.Do(request)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode == http.StatusOK {
		return err
	}
	var failing []string
	for line := range strings.Lines(string(body)) {
		if check, fails := strings.CutPrefix(line, "[-]"); fails {
			name, _, _ := strings.Cut(check, " ")
			failing = append(failing, name)
		}
	}
	return fmt.Errorf("not ready (%s)", strings.Join(failing, ", "))
}
