package kubeapi

import (
	"errors"
	"net/http"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// ErrDropped means that a firewall drops the connection to a kubelet.
var ErrDropped = errors.New("i/o timeout")

// serveNodeProxy answers a request for a kubelet, and reports whether the path was one. Kubelets have no logs here.
func (s *Server) serveNodeProxy(w http.ResponseWriter, r *http.Request) bool {
	rest, forNode := strings.CutPrefix(r.URL.Path, "/api/v1/nodes/")
	node, _, proxied := strings.Cut(rest, "/proxy/")
	if !forNode || !proxied || s.cfg.DialKubelet == nil {
		return false
	}
	err := s.cfg.DialKubelet(node)
	if errors.Is(err, ErrDropped) {
		select {
		case <-r.Context().Done():
		case <-s.cfg.Clock.After(s.cfg.RequestTimeout):
		}
	}
	if err != nil {
		fail(w, apierrors.NewServiceUnavailable("error dialing backend: "+err.Error()))
		return true
	}
	text(w, http.StatusNotFound, "pod does not exist")
	return true
}
