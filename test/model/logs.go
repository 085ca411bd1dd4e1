package model

import (
	"context"
	"fmt"
	"slices"
	"time"

	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// DelayLog is a key of [Machine.Delays]: how long a line stays in the log of machined. Talos keeps
// 1 MiB and logs every call, so an agent's own polling fills it within minutes.
const DelayLog = "log"

// logLine is a line of the log of machined, which may be due in the future.
type logLine struct {
	at   time.Time
	text string
}

// logInstaller writes the lines of an installer that starts now.
func (m *Machine) logInstaller(image string, exitCode int) {
	start := fmt.Sprintf("[talos] starting upgrade: installer_image=%s, disk=/dev/sda", image)
	end := fmt.Sprintf("[talos] upgrade %s: exit_code=%d", map[bool]string{true: "completed successfully", false: "failed"}[exitCode == 0], exitCode)
	if talosrelease.AtLeast(m.Version, "v1.14") {
		const fields = `{"component": "machined", "service": "lifecycle", `
		start = fmt.Sprintf(`INFO starting upgrade %s"installer_image": %q, "disk": "/dev/sda"}`, fields, image)
		end = fmt.Sprintf(`%s %s"exit_code": %d}`, map[bool]string{true: "INFO upgrade completed", false: "WARN upgrade failed"}[exitCode == 0], fields, exitCode)
	}
	m.log = append(m.log, logLine{m.now(), start}, logLine{m.installEnds, end})
}

func (s *Session) MarkLog(ctx context.Context, mark string) error {
	return s.call(ctx, "Version", func(*Machine) error {
		m := s.Machine
		m.log = append(m.log, logLine{m.now(), "machined OK [/machine.MachineService/Version] 1ms unary Success (ichor-mark=" + mark + ";talos-role=os:admin)"})
		return nil
	})
}

func (s *Session) InstallLog(ctx context.Context, mark string) (talos.InstallLog, error) {
	return read(ctx, s, "Logs", func(m *Machine) (log talos.InstallLog) {
		kept := m.Delay(DelayLog, 5*time.Minute, 5*time.Minute)
		for _, line := range slices.SortedStableFunc(slices.Values(m.log), func(a, b logLine) int { return a.at.Compare(b.at) }) {
			if age := m.now().Sub(line.at); age >= 0 && age <= kept {
				log.Add(line.text, mark)
			}
		}
		return log
	})
}
