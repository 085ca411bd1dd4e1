package acceptance

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/resources/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"github.com/stretchr/testify/require"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
)

// machine reads facts from one machine's APIs, using none of Ichor's code. Every read makes a new
// connection, so that none fails on a connection to an earlier boot.
type machine struct {
	name, uuid  string
	address     netip.Addr
	talosconfig string
	// These reach a control plane's own API server.
	http       *http.Client
	kube       kubernetes.Interface
	kubeconfig *rest.Config
}

// connect gives every machine new administrator credentials. rotated is "talos" or "kubernetes" if
// that CA must come from the next secrets bundle.
func (c *cluster) connect(t *testing.T, rotated string) {
	for authority, args := range map[string][]string{"talos": {"talosconfig", "--role", "admin"}, "kubernetes": {"kubeconfig", "--user", clusterName}} {
		if authority == rotated {
			args = append(args, "--next-ca")
		}
		require.NoError(t, os.RemoveAll(c.path(args[0])))
		c.ichor(t, append(args, clusterName, "--fleet", "fleet", "--ttl", "24h", "--out", args[0])...)
	}
	for _, m := range c.machines {
		kubeconfig, err := clientcmd.BuildConfigFromFlags(m.apiServerURL(), c.path("kubeconfig"))
		require.NoError(t, err)
		kubeconfig.ServerName = "kubernetes.default.svc"
		credentials, err := rest.TLSConfigFor(kubeconfig)
		require.NoError(t, err)
		m.talosconfig, m.kubeconfig = c.path("talosconfig"), kubeconfig
		m.http = &http.Client{Timeout: callTimeout, Transport: &http.Transport{TLSClientConfig: credentials, DisableKeepAlives: true}}
		m.kube, err = kubernetes.NewForConfigAndClient(kubeconfig, m.http)
		require.NoError(t, err)
	}
}

func (m *machine) file() string { return clusterDir + "machines/" + m.name + ".yaml" }

func (m *machine) apiServerURL() string {
	return "https://" + netip.AddrPortFrom(m.address, 6443).String()
}

func (m *machine) dial(ctx context.Context, credentials client.OptionFunc) (*client.Client, error) {
	return client.New(ctx, credentials, client.WithEndpoints(m.address.String()))
}

// talos returns an administrator's client that lasts until the end of the step.
func (m *machine) talos(t *testing.T) *client.Client {
	talos, err := m.dial(t.Context(), client.WithConfigFromFile(m.talosconfig))
	require.NoError(t, err)
	t.Cleanup(func() { _ = talos.Close() })
	return talos
}

func (m *machine) bootID(t *testing.T) string {
	id, err := m.readBootID(call(t))
	require.NoError(t, err, m.name)
	return id
}

func (m *machine) readBootID(ctx context.Context) (string, error) {
	talos, err := m.dial(ctx, client.WithConfigFromFile(m.talosconfig))
	if err != nil {
		return "", err
	}
	defer talos.Close()
	file, err := talos.Read(ctx, "/proc/sys/kernel/random/boot_id")
	if err != nil {
		return "", err
	}
	defer file.Close()
	id, err := io.ReadAll(file)
	return strings.TrimSpace(string(id)), err
}

// has reports whether the active or the persistent config has a setting.
func (m *machine) has(ctx context.Context, configID string, present setting) (bool, error) {
	talos, err := m.dial(ctx, client.WithConfigFromFile(m.talosconfig))
	if err != nil {
		return false, err
	}
	defer talos.Close()
	r, err := safe.StateGetByID[*config.MachineConfig](ctx, talos.State(), configID)
	if err != nil {
		return false, err
	}
	return present(r.Provider()), nil
}

// stores returns nil if both the active and the persistent config have a setting.
func (m *machine) stores(ctx context.Context, present setting) error {
	for _, id := range []string{config.ActiveID, config.PersistentID} {
		if has, err := m.has(ctx, id, present); !has {
			return errors.Join(fmt.Errorf("config %q of %s lacks the setting", id, m.name), err)
		}
	}
	return nil
}

// lacks returns nil if neither config has a setting. Talos shows a persistent config only if it has
// stored one since it booted.
func (m *machine) lacks(ctx context.Context, present setting) error {
	for _, id := range []string{config.ActiveID, config.PersistentID} {
		if has, err := m.has(ctx, id, present); has {
			return fmt.Errorf("config %q of %s has the setting", id, m.name)
		} else if err != nil && (id == config.ActiveID || !state.IsNotFoundError(err)) {
			return err
		}
	}
	return nil
}

// inMaintenance returns nil if the machine waits for a config.
func (m *machine) inMaintenance(ctx context.Context) error {
	// Its certificate is self-signed then, and nothing secret is sent.
	talos, err := m.dial(ctx, client.WithTLSConfig(&tls.Config{InsecureSkipVerify: true}))
	if err != nil {
		return err
	}
	defer talos.Close()
	status, err := safe.StateGetByID[*runtime.MachineStatus](ctx, talos.State(), runtime.MachineStatusID)
	if err == nil && status.TypedSpec().Stage != runtime.MachineStageMaintenance {
		err = fmt.Errorf("%s is %s", m.name, status.TypedSpec().Stage)
	}
	return err
}

// readyz returns the response headers of the machine's API server, if it is ready.
func (m *machine) readyz(ctx context.Context) (http.Header, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, m.apiServerURL()+"/readyz", nil)
	if err != nil {
		return nil, err
	}
	response, err := m.http.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("/readyz of %s: %s", m.name, response.Status)
	}
	return response.Header, nil
}

func (c *cluster) bootIDs(t *testing.T) map[string]string {
	ids := map[string]string{}
	for _, m := range c.machines {
		ids[m.name] = m.bootID(t)
	}
	return ids
}
