package model

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/talos/render"
)

// Addons are the objects of initial manifests, and kube-proxy.
type Addons struct {
	// Created lists each creation as "Kind name".
	Created []string
	// CNI, if set, is the entry of Created without which no Node is Ready.
	CNI string
	// Unserved is a kind that the API does not know.
	Unserved string

	// KubeProxy has a UID while the DaemonSet exists.
	KubeProxy kube.KubeProxy
	// Deletions counts the DaemonSets that were deleted, and DeleteCalls the requests.
	Deletions, DeleteCalls int
	// DeleteFails makes those requests fail.
	DeleteFails bool
	// ReadFails makes each read of the DaemonSet fail.
	ReadFails bool
}

// FieldRejected makes the API reject an object that has it at the top level.
const FieldRejected = "soakRejected"

func (a *Addons) lacksCNI() bool { return a.CNI != "" && !slices.Contains(a.Created, a.CNI) }

// CreateObject identifies objects by kind and name.
func (k Kubernetes) CreateObject(ctx context.Context, o kube.NewObject) (created bool, err error) {
	a, id := &k.Cluster.Addons, o.Object.GetKind()+" "+o.Object.GetName()
	err = k.around(ctx, nil, Call{Method: "CreateObject"}, func(ctx context.Context) error {
		return k.call(ctx, "CreateObject", func() error {
			switch {
			case slices.Contains(a.Created, id):
			case o.Object.GetKind() == a.Unserved:
				return errors.New("the API does not serve this kind")
			case o.Object.Object[FieldRejected] != nil:
				return &kube.RejectedError{Message: FieldRejected + ": field not declared in schema"}
			default:
				a.Created, created = append(a.Created, id), true
			}
			return nil
		})
	})
	return created, err
}

// recreateKubeProxy does what Talos does while any control plane enables kube-proxy.
func (c *Cluster) recreateKubeProxy() {
	enables := func(m *Machine) bool {
		return m.ControlPlane() && m.Active != nil && m.Active.Provider != nil && render.KubeProxyEnabled(m.Active.Provider)
	}
	if c.Addons.KubeProxy.UID == "" && c.find(enables) != nil {
		c.Addons.KubeProxy.UID = fmt.Sprint("kube-proxy-", c.Addons.Deletions)
	}
}

func (k Kubernetes) KubeProxy(ctx context.Context) (proxy kube.KubeProxy, err error) {
	err = k.call(ctx, "KubeProxy", func() error {
		if k.Cluster.Addons.ReadFails {
			return errors.New("the request timed out")
		}
		if k.Cluster.recreateKubeProxy(); k.Cluster.Addons.KubeProxy.UID != "" {
			proxy = k.Cluster.Addons.KubeProxy
		}
		return nil
	})
	return proxy, err
}

func (k Kubernetes) DeleteKubeProxy(ctx context.Context, uid string) error {
	a := &k.Cluster.Addons
	return k.around(ctx, nil, Call{Method: "DeleteKubeProxy"}, func(ctx context.Context) error {
		return k.call(ctx, "DeleteKubeProxy", func() error {
			switch a.DeleteCalls++; {
			case a.DeleteFails:
				return errors.New("a webhook denied the request")
			case a.KubeProxy.UID != uid:
				return kube.ErrChanged
			}
			a.KubeProxy.UID = ""
			a.Deletions++
			delete(k.Cluster.Synced, "10-kube-proxy")
			k.Cluster.recreateKubeProxy()
			return nil
		})
	})
}
