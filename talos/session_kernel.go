package talos

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"ichor.maesh.dev/talos/machineconfig/kernelsettings"
)

// maxKernelValue bounds the content of a file in /proc/sys or /sys, in bytes.
const maxKernelValue = 64 << 10

// KernelValues reads sysctls and sysfs values from the kernel, by the names that [Observation.Kernel] uses. That field
// only shows what Talos last wrote. A setting that cannot be read, as a write-only one, is left out. It needs RoleAdmin.
func (s *Session) KernelValues(ctx context.Context, names []string) (map[string]string, error) {
	values := map[string]string{}
	for _, name := range names {
		content, err := readFile(ctx, s.machine, kernelsettings.Path(name), maxKernelValue)
		switch status.Code(err) {
		case codes.OK:
			values[name] = content
		case codes.NotFound, codes.Unknown: // Talos gives the error of a file no code of its own.
		default:
			return nil, s.failed("reading its kernel settings", err)
		}
	}
	return values, nil
}
