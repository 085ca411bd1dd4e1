package machined

import (
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
)

// The simulated kernel has every sysctl outside vm, and only these modules.
var (
	vmSysctls = strings.Fields(`admin_reserve_kbytes compaction_proactiveness dirty_background_bytes dirty_background_ratio dirty_bytes
		dirty_expire_centisecs dirty_ratio dirty_writeback_centisecs hugetlb_shm_group max_map_count min_free_kbytes mmap_min_addr nr_hugepages
		nr_overcommit_hugepages oom_kill_allocating_task overcommit_kbytes overcommit_memory overcommit_ratio page-cluster panic_on_oom swappiness
		unprivileged_userfaultfd vfs_cache_pressure watermark_boost_factor watermark_scale_factor zone_reclaim_mode`)
	loadableModules = strings.Fields(`dm_thin_pool dm_multipath drbd drbd_transport_tcp i915 nbd nvidia nvidia_drm nvidia_modeset nvidia_uvm
		nvme_tcp thunderbolt uio_pci_generic vfio_pci zfs`)
	builtInModules = strings.Fields(`br_netfilter dm_crypt ip_vs overlay rbd`)
)

// publishKernel shows the settings of a config that the kernel accepts. Like Talos, it reports no error for
// the others, and unloads no module.
func (m *Machine) publishKernel(old, active config.Provider) {
	now := kernelParams(active)
	for id := range kernelParams(old) {
		if _, stays := now[id]; !stays {
			m.drop(runtime.NewKernelParamStatus(runtime.NamespaceName, id))
		}
	}
	for id, value := range now {
		status := runtime.NewKernelParamStatus(runtime.NamespaceName, id)
		status.TypedSpec().Current = value
		m.put(status)
	}
	for _, module := range active.KernelModuleConfigs() {
		name := strings.ReplaceAll(module.Name(), "-", "_")
		switch loadable := slices.Contains(loadableModules, name); {
		case m.atLeast("v1.14") && (loadable || slices.Contains(builtInModules, name)):
			m.put(runtime.NewKernelModuleStatus(runtime.NamespaceName, name))
		case loadable:
			//lint:ignore SA1019 Older releases have only this type.
			m.put(runtime.NewLoadedKernelModule(runtime.NamespaceName, name))
		}
	}
}

// kernelParams returns the sysctls and sysfs values of a config that the kernel accepts, by their IDs.
func kernelParams(c config.Provider) map[string]string {
	found := map[string]string{}
	if c == nil {
		return found
	}
	for key, value := range c.SysctlConfig() {
		if name, vm := strings.CutPrefix(key, "vm."); !vm || slices.Contains(vmSysctls, name) {
			found["proc.sys."+key] = value
		}
	}
	for key, value := range c.SysfsConfig() {
		found["sys."+key] = value
	}
	return found
}

// kernelFile returns the file of a declared sysctl or sysfs value. The kernel separates numbers with tabs.
func (m *Machine) kernelFile(path string) ([]byte, bool) {
	for id, value := range kernelParams(m.conf.current()) {
		if "/"+strings.ReplaceAll(id, ".", "/") == path {
			return []byte(strings.ReplaceAll(value, " ", "\t") + "\n"), true
		}
	}
	return nil, false
}
