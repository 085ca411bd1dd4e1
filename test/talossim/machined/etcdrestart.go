package machined

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/pem"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/config"
	etcdres "github.com/siderolabs/talos/pkg/machinery/resources/etcd"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"

	"ichor.maesh.dev/test/talossim/flagset"
)

// From 1.15 on, Talos restarts etcd when its image, flags or trusted CAs change (controllers/etcd/service.go).
// The members use no TLS here, so only the model shows what a wrong order of CAs does.

// etcdGrace is how long Talos keeps the static pods while etcd restarts.
const etcdGrace = 30 * time.Second

// reservedEtcdFlags are some of those with which Talos builds no new definition.
func reservedEtcdFlags() []string {
	return []string{"name", "data-dir", "listen-peer-urls", "listen-client-urls", "trusted-ca-file", "feature-gates", "tls-min-version"}
}

// etcdDefinition is what the etcd service was last started with.
type etcdDefinition struct {
	// restarting lets one restart happen at a time.
	restarting sync.Mutex

	mu        sync.Mutex
	spec      *etcdres.ServiceSpecSpec
	restarted time.Time
}

// caFingerprint is the SHA-256 of the certificates' sorted SHA-256 digests.
func caFingerprint(cas ...*x509.PEMEncodedCertificate) string {
	var digests []string
	for _, ca := range cas {
		if block, _ := pem.Decode(ca.Crt); block != nil {
			sum := sha256.Sum256(block.Bytes)
			digests = append(digests, string(sum[:]))
		}
	}
	slices.Sort(digests)
	hash := sha256.New()
	for _, digest := range slices.Compact(digests) {
		hash.Write([]byte(digest))
	}
	return hex.EncodeToString(hash.Sum(nil))
}

// trustedEtcdCAs returns "" on a worker, and before 1.15.
func (m *Machine) trustedEtcdCAs(p config.Provider) string {
	if !m.atLeast("v1.15") || p.EtcdCAConfig() == nil {
		return ""
	}
	return caFingerprint(p.EtcdCAConfig().AcceptedCAs()...)
}

// followEtcdConfig publishes the certificates' status, and restarts etcd if its definition has changed.
func (m *Machine) followEtcdConfig(p config.Provider) {
	trusted := m.trustedEtcdCAs(p)
	if trusted == "" {
		return
	}
	issuing := caFingerprint(&x509.PEMEncodedCertificate{Crt: p.EtcdCAConfig().IssuingCA().Crt})
	pki := etcdres.NewPKIStatus(etcdres.NamespaceName, etcdres.PKIID)
	*pki.TypedSpec() = etcdres.PKIStatusSpec{Ready: true, CAFingerprint: trusted, IssuingCAFingerprint: issuing}
	m.put(pki)
	files := k8s.NewSecretsStatus(k8s.ControlPlaneNamespaceName, k8s.StaticPodSecretsStaticPodID)
	*files.TypedSpec() = k8s.SecretsStatusSpec{Ready: true, EtcdCAFingerprint: trusted, EtcdIssuingCAFingerprint: issuing}
	m.put(files)
	m.spawn(m.restartEtcd)
}

// desiredEtcd returns nil if Talos builds no definition from the active config.
func (m *Machine) desiredEtcd() *etcdres.ServiceSpecSpec {
	p := m.conf.current()
	trusted := m.trustedEtcdCAs(p)
	if trusted == "" {
		return nil
	}
	member := p.EtcdMemberConfig()
	if slices.ContainsFunc(reservedEtcdFlags(), func(flag string) bool { return member.ExtraArgs()[flag] != nil }) {
		return nil
	}
	listener := "0.0.0.0"
	if len(member.ListenSubnets()) > 0 {
		listener = m.cfg.Address.String()
	}
	args := append(flagset.Format(member.ExtraArgs()), "--listen-peer-urls=https://"+listener+":2380")
	slices.Sort(args)
	return &etcdres.ServiceSpecSpec{Image: m.etcdImage(), Args: args, CAFingerprint: trusted}
}

// defineEtcd publishes the definition with which the service starts.
func (m *Machine) defineEtcd() {
	spec := m.desiredEtcd()
	if spec == nil {
		return
	}
	d := &m.etcd.definition
	d.mu.Lock()
	defer d.mu.Unlock()
	d.spec = spec
	r := etcdres.NewServiceSpec()
	*r.TypedSpec() = *spec
	m.put(r)
}

func (m *Machine) restartEtcd(ctx context.Context) {
	d := &m.etcd.definition
	d.restarting.Lock()
	defer d.restarting.Unlock()
	if m.membership() != etcdres.MembershipPhaseMember {
		return // Talos restarts no learner.
	}
	desired := m.desiredEtcd()
	d.mu.Lock()
	outdated := d.spec != nil && desired != nil && !reflect.DeepEqual(d.spec, desired)
	if outdated {
		d.restarted = m.pace.Clock.Now()
	}
	d.mu.Unlock()
	if !outdated {
		return
	}
	if m.services.stop(ctx, "etcd") != nil {
		return // The machine is going down.
	}
	m.services.replace(m.etcdDef(&etcdService{m: m}))
	m.services.get("etcd").start()
}

// etcdRestarts reports whether the static pods outlast an etcd that does not run.
func (m *Machine) etcdRestarts() bool {
	d := &m.etcd.definition
	d.mu.Lock()
	defer d.mu.Unlock()
	return !d.restarted.IsZero() && m.pace.Clock.Since(d.restarted) < m.pace.Of(etcdGrace)
}
