package reconcile

import (
	"context"

	"ichor.maesh.dev/kube/workload"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/talos"
)

// readKernels answers Query.Kernel. It must follow the read of the workloads, so that it sees an overwrite that
// has caused their recovery.
func (pp *pathProbes) readKernels(ctx context.Context, in *core.Input) {
	names := map[string][]string{}
	for _, setting := range in.Workloads.Query.Kernel {
		names[setting.Machine] = append(names[setting.Machine], setting.Name)
	}
	in.Workloads.Kernel = map[workload.KernelSetting]string{}
	for machine := range names {
		for name, value := range pp.readKernel(ctx, talos.Target{Name: machine, Endpoint: in.CurrentEndpoint(machine)}, names[machine]) {
			in.Workloads.Kernel[workload.KernelSetting{Machine: machine, Name: name}] = value
		}
	}
}

func (pp *pathProbes) readKernel(ctx context.Context, target talos.Target, names []string) map[string]string {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	values, err := pp.secrets.nodes().KernelValues(ctx, target, names)
	if err != nil {
		pp.log.Warn("cannot read the kernel's settings", "machine", target.Name, "error", err)
	}
	return values
}
