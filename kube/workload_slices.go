package kube

import (
	"cmp"
	"context"
	"encoding/json"
	"strconv"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// slicePageSize keeps a page within maxReplyValues. A slice has up to 128 devices with 32 attributes each.
const slicePageSize = 25

// sliceList has the needed fields of a ResourceSliceList in any version.
type sliceList struct {
	metav1.ListMeta `json:"metadata"`
	Items           []struct{ Spec sliceSpec }
}

type sliceSpec struct {
	Driver, NodeName string
	Pool             struct {
		Name       string
		Generation int64
	}
	Devices []struct {
		NodeName string
		// Basic holds a device's fields in v1beta1.
		Basic struct{ NodeName string }
	}
}

type poolID struct{ driver, name string }

// devicePool counts the devices of a pool's newest generation by Node. Older slices remain while a driver replaces them.
type devicePool struct {
	generation int64
	devices    map[string]int64
}

// readSlices adds the devices of Dynamic Resource Allocation, if the cluster serves that API.
func (r *workloadReader) readSlices(ctx context.Context) error {
	for _, version := range []string{"v1", "v1beta2", "v1beta1"} {
		pools, err := r.devicePools(ctx, version)
		if apierrors.IsNotFound(err) {
			continue
		}
		if err != nil {
			return err
		}
		for id, pool := range pools {
			for name, count := range pool.devices {
				if node, exists := r.view.Nodes[name]; exists {
					node.Devices[id.driver] += count
				}
			}
		}
		return nil
	}
	return nil
}

func (c *Client) devicePools(ctx context.Context, version string) (map[poolID]devicePool, error) {
	list := func(ctx context.Context, options metav1.ListOptions) (*sliceList, error) {
		data, err := c.api.Discovery().RESTClient().Get().AbsPath("/apis/resource.k8s.io", version, "resourceslices").SetHeader("Accept", kindJSON).
			Param("limit", strconv.FormatInt(options.Limit, 10)).Param("continue", options.Continue).Do(ctx).Raw()
		if err != nil {
			return nil, err
		}
		page := &sliceList{}
		return page, json.Unmarshal(data, page)
	}
	pools := map[poolID]devicePool{}
	err := eachPage(ctx, c, list, metav1.ListOptions{Limit: slicePageSize}, func(page *sliceList) {
		for _, item := range page.Items {
			addSlice(pools, item.Spec)
		}
	})
	return pools, err
}

func addSlice(pools map[poolID]devicePool, slice sliceSpec) {
	id := poolID{clean(slice.Driver), clean(slice.Pool.Name)}
	pool, known := pools[id]
	if !known || slice.Pool.Generation > pool.generation {
		pool = devicePool{generation: slice.Pool.Generation, devices: map[string]int64{}}
		pools[id] = pool
	}
	if slice.Pool.Generation < pool.generation {
		return
	}
	for _, device := range slice.Devices {
		pool.devices[clean(cmp.Or(slice.NodeName, device.NodeName, device.Basic.NodeName))]++
	}
}
