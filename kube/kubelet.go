package kube

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"sync/atomic"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// absentPodLog is a kubelet's path for the log of a pod that does not exist. The kubelet authorizes
// the request as it does for 'kubectl logs', and then replies with a short error.
const absentPodLog = "/containerLogs/kube-system/ichor-probe/none"

// maxProbeReply bounds the part of a reply that is read, in bytes.
const maxProbeReply = 4096

// ReachKubelet asks the client's first API server to connect to a Node's kubelet, and returns why it
// cannot, or "". An error means that the result is unknown. ctx must have a deadline, because a
// firewall drops the connection silently.
func (c *Client) ReachKubelet(ctx context.Context, node string) (problem string, err error) {
	const doing = "checking the path to a kubelet"
	var sent atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		WroteRequest: func(info httptrace.WroteRequestInfo) { sent.Store(info.Err == nil) },
	})
	address := "https://" + c.transport.servers[0] + "/api/v1/nodes/" + url.PathEscape(node) + "/proxy" + absentPodLog
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return "", failure(doing, err)
	}
	// The API server dials for each upgrade. Any other request may reuse a connection, and Talos's
	// firewall lets those that are older than a rule pass.
	request.Header.Set("Connection", "Upgrade")
	request.Header.Set("Upgrade", "websocket")
	request.Header.Set("User-Agent", "ichor")
	response, err := c.transport.base.RoundTrip(request)
	if err != nil && sent.Load() && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return "the connection timed out", nil
	}
	if err != nil {
		return "", failure(doing, err)
	}
	defer response.Body.Close()
	if response.StatusCode < http.StatusBadRequest {
		return "", nil
	}
	body, err := io.ReadAll(io.LimitReader(response.Body, maxProbeReply))
	if err != nil {
		return "", failure(doing, err)
	}
	return kubeletProblem(response.StatusCode, body)
}

// kubeletProblem interprets an error reply. The API server sends its own as a Status, and forwards the
// kubelet's as text.
func kubeletProblem(code int, body []byte) (problem string, err error) {
	var status metav1.Status
	fromAPIServer := json.Unmarshal(body, &status) == nil && status.Kind == "Status"
	switch {
	case fromAPIServer && code >= http.StatusInternalServerError:
		return cmp.Or(clean(status.Message), http.StatusText(code)), nil
	case fromAPIServer:
		return "", fmt.Errorf("the API server did not try the kubelet: %s", clean(status.Message))
	case code == http.StatusUnauthorized, code == http.StatusForbidden, code >= http.StatusInternalServerError:
		return fmt.Sprintf("the kubelet replied with %d %s", code, http.StatusText(code)), nil
	}
	return "", nil
}
