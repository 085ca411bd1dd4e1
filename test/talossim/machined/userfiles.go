package machined

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"strings"

	configapi "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
)

// writeUserFiles is the boot task that writes machine.files. After a failure the boot pauses with
// the Talos API up, and without the container runtime, etcd or trustd.
func (m *Machine) writeUserFiles(ctx context.Context) error {
	files, err := m.conf.current().Machine().Files()
	for _, f := range files {
		err = errors.Join(err, m.writeUserFile(f))
	}
	if err == nil {
		return m.pace.Sleep(ctx, phaseTime)
	}
	m.log.Error("cannot write machine.files; the boot is paused", "err", err)
	// Talos starts the kubelet from a controller, so it is listed, waiting for the container runtime.
	m.services.load(m.serviceDef("kubelet")).start()
	pause, cancel := m.pace.Waiting(ctx, constants.FailurePauseTimeout, func() bool { return false })
	defer cancel()
	<-pause.Done()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// writeUserFile writes one entry. Only /var is simulated: any other file is assumed to exist.
func (m *Machine) writeUserFile(f configapi.File) error {
	name, op, content := path.Join("/", f.Path()), f.Op(), f.Content()
	if op != "create" && op != "append" && op != "overwrite" {
		return fmt.Errorf("file %q has the unknown operation %q", name, op)
	}
	if !strings.HasPrefix(name, "/var/") {
		writable := path.Dir(name) == constants.ManifestsDirectory || name == path.Join("/etc", constants.CRICustomizationConfigPart)
		if op == "create" && !writable {
			return fmt.Errorf("cannot create %q outside /var", name)
		}
		return nil
	}
	if op != "create" {
		old, err := os.ReadFile(m.volumes.path(name))
		if err != nil {
			return fmt.Errorf("cannot %s: %w", op, m.volumes.inside(err))
		}
		if op == "append" {
			content = string(old) + "\n" + content
		}
	}
	if err := m.volumes.mkdir(path.Dir(name)); err != nil {
		return err
	}
	if err := os.WriteFile(m.volumes.path(name), []byte(content), 0o600); err != nil {
		return m.volumes.inside(err)
	}
	return nil
}
