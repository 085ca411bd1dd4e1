package kubeapi

import (
	"context"
	"encoding/json"
	"encoding/pem"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	authenticationConfigMap = "extension-apiserver-authentication"
	clientCAKey             = "client-ca-file"
)

// publishClientCAs keeps this server's client CAs in the ConfigMap that other components
// authenticate with. It removes none (Kubernetes: pkg/controlplane/controller/clusterauthenticationtrust).
func (s *Server) publishClientCAs(ctx context.Context) {
	if s.cfg.AcceptedCAs == nil {
		return
	}
	s.every(ctx, time.Second, func(ctx context.Context) bool {
		res := s.resource("configmaps")
		found, _, err := s.load(ctx, res, metav1.NamespaceSystem, authenticationConfigMap)
		var bundle string
		if err == nil {
			bundle = found.(*corev1.ConfigMap).Data[clientCAKey]
		} else if !apierrors.IsNotFound(err) {
			return false
		}
		merged := bundle
		for block, rest := pem.Decode(s.cfg.AcceptedCAs); block != nil; block, rest = pem.Decode(rest) {
			if ca := string(pem.EncodeToMemory(block)); !strings.Contains(merged, ca) {
				merged += ca
			}
		}
		if merged == bundle {
			return false
		}
		wanted := corev1.ConfigMap{
			TypeMeta:   metav1.TypeMeta{Kind: "ConfigMap", APIVersion: "v1"},
			ObjectMeta: metav1.ObjectMeta{Name: authenticationConfigMap, Namespace: metav1.NamespaceSystem},
			Data:       map[string]string{clientCAKey: merged},
		}
		req, write := request{resource: res, namespace: wanted.Namespace, verb: "create"}, s.create
		if err == nil {
			wanted.ResourceVersion, req.name, req.verb, write = found.GetResourceVersion(), wanted.Name, "update", s.update
		}
		body, _ := json.Marshal(wanted)      // API types always encode.
		_, _ = write(ctx, &req, body, false) // The next round tries again.
		return false
	})
}
