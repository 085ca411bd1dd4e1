package placement

import (
	"cmp"
	"math"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/cel/celenv"
	"github.com/siderolabs/talos/pkg/machinery/config"
	coreconfig "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/imager/quirks"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
)

// defaultMinSize is the size that a volume needs if it declares none.
const defaultMinSize = 100 << 20

// request is a volume that Talos provisions.
type request struct {
	id string
	// whole means that it takes a disk instead of a partition.
	whole   bool
	size    block.PartitionSpec
	matches func(*disk) (bool, error)
}

func newRequest(id string, p coreconfig.VolumeProvisioningConfig, minSize uint64, grow bool) request {
	r := request{id: id, size: block.PartitionSpec{
		MinSize: cmp.Or(p.MinSize().ValueOrZero(), minSize), MaxSize: p.MaxSize().ValueOrZero(),
		RelativeMaxSize: p.RelativeMaxSize().ValueOrZero(), NegativeMaxSize: p.MaxSizeNegative(), Grow: p.Grow().ValueOr(grow),
	}}
	r.matches = func(d *disk) (bool, error) {
		selector, set := p.DiskSelector().Get()
		if !set { // Only system volumes may omit it.
			return d.system, nil
		}
		return selector.EvalBool(celenv.DiskLocator(), map[string]any{"disk": d.Spec(), "system_disk": d.system})
	}
	return r
}

// systemRequests returns EPHEMERAL and the system volumes with a partition of their own, which
// Talos creates before any user volume.
func systemRequests(c config.Provider) []request {
	ephemeral, _ := c.Volumes().ByName(constants.EphemeralPartitionLabel)
	requests := []request{newRequest(constants.EphemeralPartitionLabel, ephemeral.Provisioning(), quirks.New("").PartitionSizes().EphemeralMinSize(), true)}
	for _, name := range append([]string{constants.ImageCachePartitionLabel}, coreconfig.PromotableSystemVolumeNames...) {
		volume, _ := c.Volumes().ByName(name)
		if p := volume.Provisioning(); p.DiskSelector().IsPresent() || p.MinSize().IsPresent() || p.MaxSize().IsPresent() {
			requests = append(requests, newRequest(name, p, defaultMinSize, false))
		}
	}
	return inOrder(requests)
}

func userRequests(c config.Provider) (requests []request) {
	for _, v := range c.UserVolumeConfigs() {
		if kind := v.Type().ValueOr(block.VolumeTypePartition); kind != block.VolumeTypeDirectory {
			r := newRequest(constants.UserVolumePrefix+v.Name(), v.Provisioning(), defaultMinSize, kind == block.VolumeTypeDisk)
			r.whole = kind == block.VolumeTypeDisk
			requests = append(requests, r)
		}
	}
	for _, v := range c.RawVolumeConfigs() {
		requests = append(requests, newRequest(constants.RawVolumePrefix+v.Name(), v.Provisioning(), defaultMinSize, false))
	}
	for _, v := range c.SwapVolumeConfigs() {
		requests = append(requests, newRequest(constants.SwapVolumePrefix+v.Name(), v.Provisioning(), defaultMinSize, false))
	}
	return inOrder(requests)
}

// inOrder sorts as Talos does: volumes that do not grow first, then by their maximum size.
func inOrder(requests []request) []request {
	grows := func(r request) int {
		if r.size.Grow {
			return 1
		}
		return 0
	}
	slices.SortFunc(requests, func(a, b request) int {
		return cmp.Or(grows(a)-grows(b), cmp.Compare(cmp.Or(a.size.MaxSize, math.MaxUint64), cmp.Or(b.size.MaxSize, math.MaxUint64)), cmp.Compare(a.id, b.id))
	})
	return requests
}
