package machined

import (
	"encoding/json"
	"strings"
	"sync"
	"time"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/google/uuid"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	// podFetchPeriod is how often the kubelet fetches static pods (HTTPCheckFrequency).
	podFetchPeriod = 20 * time.Second
	// podStatusPeriod is how often Talos reads their status (controllers/k8s/kubelet_static_pod.go).
	podStatusPeriod = 15 * time.Second
	// authorizationCache is how long the kubelet remembers that Talos may list its pods.
	authorizationCache = 5 * time.Minute
)

// staticPodNames are the control plane's components.
func staticPodNames() []string {
	return []string{k8s.APIServerID, k8s.ControllerManagerID, k8s.SchedulerID}
}

// podVersion holds the annotations through which a config change restarts a pod.
type podVersion struct{ config, configFiles, secrets, etcdCAs string }

// podSpec is the definition of a control plane component's pod.
type podSpec struct {
	name, image string
	args        []string
	version     podVersion
	// crashes is set if the program exits at once, and cause is what it logs.
	crashes bool
	cause   string
	// refused is set if Talos rejects args.
	refused bool
}

func (s podSpec) manifest() corev1.Pod {
	annotations := map[string]string{
		constants.AnnotationStaticPodConfigVersion:  s.version.config,
		constants.AnnotationStaticPodSecretsVersion: s.version.secrets,
	}
	if s.version.configFiles != "" {
		annotations[constants.AnnotationStaticPodConfigFileVersion] = s.version.configFiles
	}
	if s.version.etcdCAs != "" {
		annotations[constants.AnnotationStaticPodEtcdCAFingerprint] = s.version.etcdCAs
	}
	return corev1.Pod{
		TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Pod"},
		ObjectMeta: metav1.ObjectMeta{
			Name: s.name, Namespace: metav1.NamespaceSystem, Annotations: annotations,
			Labels: map[string]string{"component": s.name, "tier": "control-plane", "k8s-app": s.name},
		},
		Spec: corev1.PodSpec{HostNetwork: true, Containers: []corev1.Container{{
			Name: s.name, Image: s.image, Command: append([]string{"/usr/local/bin/" + s.name}, s.args...),
		}}},
	}
}

// staticPods carries pod definitions from the config through Talos and the kubelet to running
// containers, and their status back. Each stage lags behind the one before it.
type staticPods struct {
	m *Machine

	mu sync.Mutex
	// These maps are replaced, never modified.
	configured, published, fetched map[string]podSpec
	runs                           map[string]*podRun
	nextFetch, nextStatus          time.Time
	authorizedUntil                time.Time
}

// configure sets the pods that the active config asks for.
func (s *staticPods) configure(specs map[string]podSpec) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.configured = specs
	s.publish()
}

// pod returns a copy of a component's pod, or nil if the kubelet has none.
func (s *staticPods) pod(name string) *podRun {
	s.mu.Lock()
	defer s.mu.Unlock()
	if run := s.runs[name]; run != nil {
		return new(*run)
	}
	return nil
}

// sync advances every stage to the present.
func (s *staticPods) sync() {
	s.mu.Lock()
	defer s.mu.Unlock()
	m, now := s.m, s.m.pace.Clock.Now()
	s.publish()
	if m.services.stateOf("cri") != stateRunning {
		clear(s.runs)
	}
	if !m.services.isUp("kubelet") {
		// Containers outlive the kubelet, but Talos lists none of them.
		s.nextFetch, s.nextStatus = now, now.Add(m.pace.Of(podStatusPeriod))
		s.authorizedUntil = time.Time{}
		s.report(nil, now)
		return
	}
	if !now.Before(s.nextFetch) {
		s.fetched, s.nextFetch = s.published, now.Add(m.pace.Of(podFetchPeriod))
	}
	for _, name := range staticPodNames() {
		s.converge(name, now)
	}
	if !now.Before(s.nextStatus) {
		s.nextStatus = now.Add(m.pace.Of(podStatusPeriod))
		if s.authorized(now) && m.verifiesKubelet() {
			s.report(s.runs, now)
		}
	}
}

// authorized reports whether the kubelet answers Talos. It asks the API server, so without one the
// statuses freeze once its cache has expired.
func (s *staticPods) authorized(now time.Time) bool {
	if !now.Before(s.authorizedUntil) && s.m.ReachesAPI() {
		s.authorizedUntil = now.Add(s.m.pace.Of(authorizationCache))
	}
	return now.Before(s.authorizedUntil)
}

// publish updates the StaticPod resources. Talos removes them when etcd stops, and leaves them
// unchanged while it is unhealthy (controllers/k8s/control_plane_static_pod.go).
func (s *staticPods) publish() {
	specs := s.configured
	switch {
	case !s.m.etcd.isRunning() && !s.m.etcdRestarts():
		specs = nil
	case !s.m.etcd.isHealthy():
		return
	}
	for _, spec := range specs {
		if spec.refused {
			return // Talos's controller fails and leaves the old definitions.
		}
	}
	for _, name := range staticPodNames() {
		spec, wanted := specs[name]
		if spec.version == s.published[name].version {
			continue
		}
		r := k8s.NewStaticPod(k8s.NamespaceName, name)
		if !wanted {
			s.m.drop(r)
			continue
		}
		r.TypedSpec().Pod = unstructured(spec.manifest())
		s.m.put(r)
	}
	s.published = specs
}

// converge terminates an outdated pod, and admits its successor once it is gone.
func (s *staticPods) converge(name string, now time.Time) {
	spec, wanted := s.fetched[name]
	recovers := false
	if run := s.runs[name]; run != nil {
		recovers = run.spec.crashes
		if run.terminated.IsZero() && run.spec.version != spec.version {
			run.terminated = now
		}
		if !run.ended(now) {
			return
		}
		delete(s.runs, name)
	}
	if wanted {
		s.runs[name] = &podRun{spec: spec, pace: s.m.pace, uid: uuid.NewString(), admitted: now, startTime: time.Now(), pull: s.m.pullForPod(spec.image), recovers: recovers}
	}
}

// report replaces the StaticPodStatus resources with those of runs.
func (s *staticPods) report(runs map[string]*podRun, now time.Time) {
	m, listed := s.m, map[string]bool{}
	for name, run := range runs {
		status := run.status(now)
		status.HostIP, status.PodIP = m.cfg.Address.String(), m.cfg.Address.String()
		r := k8s.NewStaticPodStatus(k8s.NamespaceName, metav1.NamespaceSystem+"/"+name+"-"+m.hostname())
		r.TypedSpec().PodStatus = unstructured(status)
		m.put(r)
		listed[r.Metadata().ID()] = true
	}
	all, err := safe.StateListAll[*k8s.StaticPodStatus](m.ctx, m.st)
	if err != nil {
		return // the boot has ended
	}
	for r := range all.All() {
		if !listed[r.Metadata().ID()] {
			m.drop(r)
			if strings.HasPrefix(r.Metadata().ID(), metav1.NamespaceSystem+"/"+k8s.APIServerID+"-") {
				m.vip.apiServerStatusDeleted()
			}
		}
	}
}

// unstructured returns the JSON form of v, which is how Talos stores Kubernetes types in resources.
func unstructured(v any) map[string]any {
	var out map[string]any
	_ = convert(v, &out) // API types and decoded YAML always convert
	return out
}

// convert copies a value into another type with the same JSON form.
func convert(from, to any) error {
	data, err := json.Marshal(from)
	if err != nil {
		return err
	}
	return json.Unmarshal(data, to)
}
