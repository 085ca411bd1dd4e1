package kube

import (
	"context"

	corev1 "k8s.io/api/core/v1"
)

// NodeConditions returns a Node's conditions. Their text is neither redacted nor sanitized.
func (c *Client) NodeConditions(ctx context.Context, name string) ([]corev1.NodeCondition, error) {
	node, err := c.node(ctx, name)
	if err != nil {
		return nil, failure("reading Node "+name, err)
	}
	return node.Status.Conditions, nil
}
