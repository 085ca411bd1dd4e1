package talos

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"

	siderox509 "github.com/siderolabs/crypto/x509"
	sideronet "github.com/siderolabs/net"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/pemutils"
	"github.com/siderolabs/talos/pkg/machinery/resources/etcd"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"

	"ichor.maesh.dev/internal/yaml/yamlnode"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
	"ichor.maesh.dev/talos/render"
)

// etcdCAs are Talos's fingerprints of the etcd CAs in a config.
type etcdCAs struct{ trusted, issuing string }

// liveEtcdCAs reports false unless Talos keeps the machine's etcd in step with its config.
func liveEtcdCAs(active config.Provider, version string) (etcdCAs, bool) {
	if active == nil || active.EtcdCAConfig() == nil || active.EtcdCAConfig().IssuingCA() == nil || !talosrelease.AtLeast(version, talosrelease.LiveEtcd) {
		return etcdCAs{}, false
	}
	cas := active.EtcdCAConfig()
	issuing := []*siderox509.PEMEncodedCertificate{{Crt: cas.IssuingCA().Crt}}
	return etcdCAs{trusted: pemutils.Fingerprint(cas.AcceptedCAs()), issuing: pemutils.Fingerprint(issuing)}, true
}

// etcdDefinition checks that etcd was started with the settings and CAs of the active config.
func (l *look) etcdDefinition(ctx context.Context) {
	active := l.observation.Active
	cas, live := liveEtcdCAs(active, l.observation.TalosVersion)
	if !live {
		return
	}
	l.observation.EtcdOutdated = true // until the read shows otherwise
	l.read(ctx, "reading the definition of its etcd", l.client.limits.read, func(ctx context.Context) (func(*Observation), error) {
		outdated, err := l.session.etcdOutdated(ctx, active, cas)
		return func(o *Observation) { o.EtcdOutdated = outdated }, err
	})
}

func (s *Session) etcdOutdated(ctx context.Context, active config.Provider, cas etcdCAs) (bool, error) {
	// Talos updates this resource after the old process has stopped.
	service, err := get[*etcd.ServiceSpec](ctx, s.state, etcd.NamespaceName, etcd.ServiceSpecType, etcd.ServiceSpecID)
	if errors.Is(err, errMissing) {
		return false, nil // The machine is no member, which the state of its service shows.
	}
	if err != nil {
		return true, err
	}
	pki, err := get[*etcd.PKIStatus](ctx, s.state, etcd.NamespaceName, etcd.PKIStatusType, etcd.PKIID)
	if err != nil {
		return true, err
	}
	hasCAs := service.TypedSpec().CAFingerprint == cas.trusted && pki.TypedSpec().IssuingCAFingerprint == cas.issuing
	return !hasCAs || !hasEtcdSettings(service.TypedSpec(), active), nil
}

// hasEtcdSettings finds what Talos has not applied, such as a flag that it reserves. It does not look
// for removed settings, because Talos cannot reject a default.
func hasEtcdSettings(service *etcd.ServiceSpecSpec, active config.Provider) bool {
	if image := render.ImagesOf(active).Etcd; image != "" && image != service.Image {
		return false
	}
	member := talosrelease.EtcdMember(active)
	for name, values := range member.ExtraArgs() {
		for _, value := range values {
			if !slices.Contains(service.Args, "--"+name+"="+value) {
				return false
			}
		}
	}
	if len(member.ListenSubnets()) == 0 {
		return true
	}
	listeners := peerListeners(service.Args)
	selected, err := sideronet.FilterIPs(listeners, member.ListenSubnets())
	return err == nil && len(selected) >= len(listeners)
}

func peerListeners(args []string) (addresses []netip.Addr) {
	for _, arg := range args {
		urls, found := strings.CutPrefix(arg, "--listen-peer-urls=")
		if !found {
			continue
		}
		for url := range strings.SplitSeq(urls, ",") {
			if address, err := netip.ParseAddrPort(strings.TrimPrefix(url, "https://")); err == nil {
				addresses = append(addresses, address.Addr())
			}
		}
	}
	return addresses
}

// lacksEtcdCAs reports whether the API server's files or definition have other etcd CAs than the active config.
func (s *Session) lacksEtcdCAs(ctx context.Context, definition *k8s.StaticPod, version string, active config.Provider) (bool, error) {
	cas, live := liveEtcdCAs(active, version)
	if !live || definition.Metadata().ID() != k8s.APIServerID {
		return false, nil
	}
	files, err := get[*k8s.SecretsStatus](ctx, s.state, k8s.ControlPlaneNamespaceName, k8s.SecretsStatusType, k8s.StaticPodSecretsStaticPodID)
	if err != nil {
		return true, err
	}
	annotations := yamlnode.NestedMap(yamlnode.NestedMap(definition.TypedSpec().Pod, "metadata"), "annotations")
	return annotations[constants.AnnotationStaticPodEtcdCAFingerprint] != cas.trusted || files.TypedSpec().EtcdIssuingCAFingerprint != cas.issuing, nil
}
