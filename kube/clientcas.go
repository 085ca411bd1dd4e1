package kube

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"ichor.maesh.dev/internal/helper/retry"
)

// authenticationConfigMap has the client CAs of the controller manager, the scheduler and
// aggregated API servers. API servers add their CAs to it, remove none, and recreate it if it is missing.
const authenticationConfigMap = "extension-apiserver-authentication"

// PruneClientCAsCommand does by hand what [Client.PruneClientCAs] does.
const PruneClientCAsCommand = "kubectl -n kube-system delete configmap " + authenticationConfigMap

// PruneClientCAs makes the components that authenticate clients by the ConfigMap
// extension-apiserver-authentication refuse CAs that no API server accepts. It deletes the ConfigMap
// and waits for a replacement that has the CA current and lacks dropped; both are fingerprints. If
// dropped is empty, any other CA causes one deletion. Repeating the call is safe.
func (c *Client) PruneClientCAs(ctx context.Context, current, dropped string) error {
	deleted := false
	return failure("removing old CAs from the ConfigMap kube-system/"+authenticationConfigMap, poll(ctx, 4*workloadPoll, func() error {
		ctx, cancel := c.call(ctx)
		defer cancel()
		configMaps := c.api.CoreV1().ConfigMaps(metav1.NamespaceSystem)
		found, err := configMaps.Get(ctx, authenticationConfigMap, metav1.GetOptions{})
		if err != nil {
			return err
		}
		cas := fingerprints(found.Data["client-ca-file"])
		stale := slices.ContainsFunc(cas, func(ca string) bool { return ca == dropped || dropped == "" && !deleted && ca != current })
		switch {
		case stale && deleted:
			return fmt.Errorf("an API server has published the CA %.12s again", dropped)
		case stale:
			if err := configMaps.Delete(ctx, found.Name, *metav1.NewPreconditionDeleteOptions(string(found.UID))); err != nil && !apierrors.IsNotFound(err) {
				return err
			}
			deleted = true
			return errors.New("no API server has recreated it")
		case !slices.Contains(cas, current):
			return fmt.Errorf("no API server has published the CA %.12s", current)
		}
		return nil
	}))
}

// fingerprints returns the SHA-256 of each certificate in a PEM bundle.
func fingerprints(bundle string) (all []string) {
	for block, rest := pem.Decode([]byte(bundle)); block != nil; block, rest = pem.Decode(rest) {
		sum := sha256.Sum256(block.Bytes)
		all = append(all, hex.EncodeToString(sum[:]))
	}
	return all
}

// poll calls try until it succeeds. If ctx ends first, it returns the last error that ctx did not cause.
func poll(ctx context.Context, maxDelay time.Duration, try func() error) (last error) {
	_ = retry.Do(ctx, 0, retry.Doubling(workloadPoll, maxDelay), func(error) bool { return true }, func() error {
		err := try()
		if err == nil || last == nil || ctx.Err() == nil {
			last = err
		}
		return err
	})
	return last
}
