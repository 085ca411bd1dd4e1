package machined

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	stdx509 "crypto/x509"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"time"

	"github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	runtimeres "github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"github.com/siderolabs/talos/pkg/machinery/role"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
	"sigs.k8s.io/yaml"
)

// Version names the platform from the start; features are known only once the machine is configured.
func (a *api) Version(context.Context, *emptypb.Empty) (*machine.VersionResponse, error) {
	if a.m.legacyMaintenance() {
		return nil, status.Error(codes.Unimplemented, "API is not implemented in maintenance mode")
	}
	v := &machine.Version{
		Version: &machine.VersionInfo{
			Tag: a.m.release.Version, Sha: "simulated", Built: "", GoVersion: runtime.Version(), Os: "linux", Arch: runtime.GOARCH,
		},
		Platform: &machine.PlatformInfo{Name: a.m.platform(), Mode: a.m.platformMode()},
	}
	if a.m.conf.configured() {
		v.Features = &machine.FeaturesInfo{Rbac: true}
	}
	return &machine.VersionResponse{Messages: []*machine.Version{v}}, nil
}

func (a *api) Hostname(context.Context, *emptypb.Empty) (*machine.HostnameResponse, error) {
	return &machine.HostnameResponse{Messages: []*machine.Hostname{{Hostname: a.m.hostname()}}}, nil
}

// SystemStat tells the boot's time, a reader's substitute for the boot ID.
func (a *api) SystemStat(context.Context, *emptypb.Empty) (*machine.SystemStatResponse, error) {
	return &machine.SystemStatResponse{Messages: []*machine.SystemStat{{BootTime: uint64(a.m.bootTime.Unix())}}}, nil
}

// Kubeconfig is a one-file archive with a certificate of a year, made from the config alone.
func (a *api) Kubeconfig(_ *emptypb.Empty, srv grpc.ServerStreamingServer[common.Data]) error {
	if err := a.m.controlPlaneOnly("kubeconfig"); err != nil {
		return err
	}
	kubeconfig, err := a.m.kubeconfig()
	if err != nil {
		return err
	}
	var buf bytes.Buffer
	zw := gzip.NewWriter(&buf)
	tw := tar.NewWriter(zw)
	if err := tw.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: "kubeconfig", Size: int64(len(kubeconfig)), Mode: 0o600, ModTime: time.Now()}); err != nil {
		return err
	}
	if _, err := tw.Write(kubeconfig); err != nil {
		return err
	}
	if err := errors.Join(tw.Close(), zw.Close()); err != nil {
		return err
	}
	return srv.Send(&common.Data{Bytes: buf.Bytes()})
}

// adminCertificate issues a Kubernetes administrator's client certificate.
func adminCertificate(p config.Provider) (*x509.PEMEncodedCertificateAndKey, error) {
	c := p.Cluster()
	ca, err := x509.NewCertificateAuthorityFromCertificateAndKey(p.K8sAPIServerCAConfig().IssuingCA())
	if err != nil {
		return nil, fmt.Errorf("error getting Kubernetes CA: %w", err)
	}
	pair, err := x509.NewKeyPair(ca, x509.CommonName(c.AdminKubeconfig().CommonName()), x509.Organization(c.AdminKubeconfig().CertOrganization()),
		x509.NotAfter(time.Now().Add(c.AdminKubeconfig().CertLifetime())), x509.ExtKeyUsage([]stdx509.ExtKeyUsage{stdx509.ExtKeyUsageClientAuth}))
	if err != nil {
		return nil, fmt.Errorf("error generating admin certificate: %w", err)
	}
	return x509.NewCertificateAndKeyFromKeyPair(pair), nil
}

func (m *Machine) kubeconfig() ([]byte, error) {
	p := m.conf.current()
	admin, err := adminCertificate(p)
	if err != nil {
		return nil, err
	}
	c := p.K8sClusterConfig()
	user := "admin@" + c.ClusterName()
	return yaml.Marshal(map[string]any{
		"apiVersion": "v1", "kind": "Config", "current-context": user,
		"clusters": []any{map[string]any{"name": c.ClusterName(), "cluster": map[string]any{"server": c.ClusterEndpoint().String(), "certificate-authority-data": p.K8sAPIServerCAConfig().IssuingCA().Crt}}},
		"users":    []any{map[string]any{"name": user, "user": map[string]any{"client-certificate-data": admin.Crt, "client-key-data": admin.Key}}},
		"contexts": []any{map[string]any{"name": user, "context": map[string]any{"cluster": c.ClusterName(), "user": user, "namespace": "default"}}},
	})
}

// GenerateClientConfiguration mints a talosconfig.
func (a *api) GenerateClientConfiguration(_ context.Context, in *machine.GenerateClientConfigurationRequest) (*machine.GenerateClientConfigurationResponse, error) {
	if err := a.m.controlPlaneOnly("generate client configuration"); err != nil {
		return nil, err
	}
	ttl := in.GetCrtTtl().AsDuration()
	if ttl <= 0 {
		return nil, status.Error(codes.InvalidArgument, "crt_ttl should be positive")
	}
	roles, _ := role.Parse(in.GetRoles())
	p := a.m.conf.current()
	ca := p.Machine().Security().IssuingCA()
	cert, err := secrets.NewAdminCertificateAndKey(time.Now(), ca, roles, ttl)
	if err != nil {
		return nil, fmt.Errorf("minting a client certificate: %w", err)
	}
	name := strings.Join(roles.Strings(), "-") + "@" + p.K8sClusterConfig().ClusterName()
	cfg := clientconfig.NewConfig(name, []string{a.m.cfg.Address.String()}, ca.Crt, cert)
	data, err := cfg.Bytes()
	if err != nil {
		return nil, fmt.Errorf("encoding the client configuration: %w", err)
	}
	return &machine.GenerateClientConfigurationResponse{Messages: []*machine.GenerateClientConfiguration{{
		Ca: ca.Crt, Crt: cert.Crt, Key: cert.Key, Talosconfig: data,
	}}}, nil
}

// Mounts are those of the system partitions.
func (a *api) Mounts(context.Context, *emptypb.Empty) (*machine.MountsResponse, error) {
	mounts := &machine.Mounts{}
	if a.m.volumes.ephemeralMounted() {
		mounts.Stats = append(mounts.Stats, &machine.MountStat{
			Filesystem: partitionPath(a.m.cfg.Store.systemDisk(), 6), Size: 10 << 30, Available: 9 << 30, MountedOn: "/var",
		})
	}
	return &machine.MountsResponse{Messages: []*machine.Mounts{mounts}}, nil
}

// MetaWrite writes a key of META, which outlives everything but a wipe of META.
func (a *api) MetaWrite(_ context.Context, in *machine.MetaWriteRequest) (*machine.MetaWriteResponse, error) {
	if err := a.m.notInContainer(); err != nil {
		return nil, err
	}
	if in.GetKey() > 255 {
		return nil, status.Error(codes.InvalidArgument, "key must be a uint8")
	}
	keys := a.m.cfg.Store.Meta()
	keys[uint8(in.GetKey())] = string(in.GetValue())
	if err := a.m.cfg.Store.setMeta(keys); err != nil {
		return nil, status.Error(codes.ResourceExhausted, "meta write failed")
	}
	r := runtimeres.NewMetaKey(runtimeres.NamespaceName, runtimeres.MetaKeyTagToID(uint8(in.GetKey())))
	r.TypedSpec().Value = string(in.GetValue())
	a.m.put(r)
	return &machine.MetaWriteResponse{Messages: []*machine.MetaWrite{{}}}, nil
}

func (a *api) MetaDelete(_ context.Context, in *machine.MetaDeleteRequest) (*machine.MetaDeleteResponse, error) {
	if err := a.m.notInContainer(); err != nil {
		return nil, err
	}
	if in.GetKey() > 255 {
		return nil, status.Error(codes.InvalidArgument, "key must be a uint8")
	}
	keys := a.m.cfg.Store.Meta()
	if _, ok := keys[uint8(in.GetKey())]; !ok {
		return nil, status.Error(codes.NotFound, "meta key not found")
	}
	delete(keys, uint8(in.GetKey()))
	if err := a.m.cfg.Store.setMeta(keys); err != nil {
		return nil, err
	}
	a.m.drop(runtimeres.NewMetaKey(runtimeres.NamespaceName, runtimeres.MetaKeyTagToID(uint8(in.GetKey()))))
	return &machine.MetaDeleteResponse{Messages: []*machine.MetaDelete{{}}}, nil
}

// memoryKiB is every simulated machine's memory.
const memoryKiB = 4 << 20

// Memory is that of the simulated machine, not of the one it runs on.
func (a *api) Memory(context.Context, *emptypb.Empty) (*machine.MemoryResponse, error) {
	return &machine.MemoryResponse{Messages: []*machine.Memory{{Meminfo: &machine.MemInfo{
		Memtotal: memoryKiB, Memfree: memoryKiB / 2, Memavailable: memoryKiB * 3 / 4, Cached: memoryKiB / 4,
	}}}}, nil
}
