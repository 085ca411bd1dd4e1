package talos

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"

	"ichor.maesh.dev/internal/network/nodeproxy"
)

// A kubelet can ask the cluster's CA for its serving certificate. Talos then lists no static pods
// until the request is approved, or while the certificate is not from the issuing CA, as during a
// CA rotation. The kubelet still reports the same statuses in its mirror pods.

const (
	servingCertificateFile = constants.KubeletPKIDir + "/kubelet-server-current.pem"
	maxMirrorPodBytes      = 1 << 20
)

// signsServingCertificate reports whether a config has the kubelet request its serving certificate.
func signsServingCertificate(active config.Provider) bool {
	if active == nil || active.K8sKubeletConfig() == nil {
		return false
	}
	kubelet := active.K8sKubeletConfig()
	// A flag overrides the config file.
	if values := kubelet.ExtraArgs()["rotate-server-certificates"]; len(values) > 0 {
		on, _ := strconv.ParseBool(values[len(values)-1])
		return on
	}
	return kubelet.ExtraConfig()["serverTLSBootstrap"] == true
}

// servingCertificate checks that the file exists. It is not read, because it holds the key.
func (l *look) servingCertificate(ctx context.Context) {
	if !signsServingCertificate(l.observation.Active) {
		return
	}
	l.probe(ctx, "checking its kubelet's serving certificate", l.client.limits.read, func(ctx context.Context) (func(*Observation), error) {
		exists, err := l.session.exists(ctx, servingCertificateFile)
		return func(o *Observation) { o.ServingCertificate = factOf(exists, nil) }, err
	})
}

// mirrorStatuses reads the statuses of the defined pods from the machine's own API server. It omits
// those that cannot be read, so their pods count as not started.
func (l *look) mirrorStatuses(ctx context.Context, definitions []*k8s.StaticPod) (statuses []*k8s.StaticPodStatus) {
	// A hanging API server must leave time to read the definitions.
	ctx, cancel := context.WithTimeout(ctx, l.client.limits.read/2)
	defer cancel()
	node, err := get[*k8s.Nodename](ctx, l.session.state, k8s.NamespaceName, k8s.NodenameType, k8s.NodenameID)
	if err != nil {
		return nil
	}
	transport := &http.Transport{DialContext: nodeproxy.Dialer(readyzDial), TLSClientConfig: l.client.kubernetesTLS(sameIssuer)}
	defer transport.CloseIdleConnections()
	server := net.JoinHostPort(l.target.Host(), strconv.Itoa(l.observation.Active.K8sAPIServerConfig().APIPort()))
	for _, definition := range definitions {
		if componentConfigs[definition.Metadata().ID()] == nil {
			continue
		}
		name := definition.Metadata().ID() + "-" + node.TypedSpec().Nodename
		status := k8s.NewStaticPodStatus(k8s.NamespaceName, "kube-system/"+name)
		status.TypedSpec().PodStatus, err = podStatus(ctx, transport, "https://"+server+"/api/v1/namespaces/kube-system/pods/"+url.PathEscape(name))
		if err != nil {
			break
		}
		statuses = append(statuses, status)
	}
	return statuses
}

// podStatus returns nil if the server responds with anything but the pod.
func podStatus(ctx context.Context, transport http.RoundTripper, address string) (map[string]any, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, maxMirrorPodBytes))
	if err != nil || response.StatusCode != http.StatusOK {
		return nil, err
	}
	var pod struct{ Status map[string]any }
	err = json.Unmarshal(body, &pod)
	return pod.Status, err
}
