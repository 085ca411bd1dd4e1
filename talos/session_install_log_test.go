package talos

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	loggedCall  = "2026/01/02 03:04:05.000006 machined OK [/machine.MachineService/Version] 41µs unary Success (:authority=localhost;"
	loggedMark  = loggedCall + "ichor-mark=a1;talos-role=os:admin)\n"
	loggedStart = "2026/01/02 03:04:06.000000 [talos] starting upgrade: installer_image=example.com/installer@sha256:ab, disk=/dev/sda\n"
	loggedExit  = "2026/01/02 03:04:36.000000 [talos] upgrade completed successfully: exit_code=0\n"
	loggedError = "machined Internal [/machine.LifecycleService/Upgrade] 3ms stream rpc error: code = Internal desc = upgrade failed: "
	loggedZap   = "2026-01-02T03:04:06.000Z \x1b[34mINFO\x1b[0m "
	zapFields   = ` {"component": "machined", "service": "lifecycle", `
	zapStart    = loggedZap + "starting upgrade" + zapFields + `"installer_image": "example.com/installer@sha256:ab", "disk": "/dev/sda"}` + "\n"
	loggedImage = "example.com/installer@sha256:ab"
)

var installLogs = map[string]struct {
	text string
	want InstallLog
}{
	"nothing after the mark": {loggedStart + loggedExit + loggedMark, InstallLog{Marked: true}},
	"another mark":           {loggedCall + "ichor-mark=a1-1;talos-role=os:admin)\n", InstallLog{}},
	"running":                {loggedMark + loggedStart, InstallLog{Marked: true, Installs: 1, Image: loggedImage}},
	"marked again":           {loggedMark + loggedStart + loggedMark, InstallLog{Marked: true, Installs: 1, Image: loggedImage}},
	"1.13 succeeds":          {loggedMark + loggedStart + loggedExit, InstallLog{Marked: true, Installs: 1, Image: loggedImage, Exited: true}},
	"1.13 fails":             {loggedStart + "[talos] upgrade failed: exit_code=1\n", InstallLog{Installs: 1, Image: loggedImage, Exited: true, ExitCode: 1}},
	"1.14 succeeds":          {zapStart + loggedZap + "upgrade completed" + zapFields + `"exit_code": 0}`, InstallLog{Installs: 1, Image: loggedImage, Exited: true}},
	"1.14 fails":             {zapStart + loggedZap + "upgrade failed" + zapFields + `"exit_code": 137}`, InstallLog{Installs: 1, Image: loggedImage, Exited: true, ExitCode: 137}},
	"start is lost":          {loggedExit, InstallLog{Installs: 1, Exited: true}},
	"two installs":           {loggedStart + loggedExit + loggedStart, InstallLog{Installs: 2, Image: loggedImage}},
	"aborted":                {loggedMark + loggedStart + loggedError + "failed to create task: context canceled (a=b)\n", InstallLog{Marked: true}},
	"killed":                 {loggedMark + loggedStart + loggedError + "failed to start task: context canceled (a=b)\n", InstallLog{Marked: true, Installs: 1, Image: loggedImage}},
	"unknown wording":        {loggedMark + "[talos] upgrading\n" + loggedError + "failed to send exit code: canceled (a=b)\n", InstallLog{Marked: true, Installs: 1}},
	"only the reply":         {loggedMark + "machined OK [/machine.LifecycleService/Upgrade] 30s stream Success (a=b)\n", InstallLog{Marked: true, Installs: 1}},
	"probe of the lock":      {loggedMark + "machined InvalidArgument [/machine.LifecycleService/Upgrade] 1ms stream rpc error (a=b)\n", InstallLog{Marked: true}},
	"installer's output": {loggedStart + loggedZap + "upgrade progress" + zapFields + `"message": "upgrade completed successfully: exit_code=0`,
		InstallLog{Installs: 1, Image: loggedImage}},
}

func parseInstallLog(text string) (log InstallLog) {
	for line := range strings.SplitSeq(text, "\n") {
		log.Add(line, "a1")
	}
	return log
}

func TestInstallLog(t *testing.T) {
	for name, c := range installLogs {
		require.Equal(t, c.want, parseInstallLog(c.text), name)
	}
}

func FuzzInstallLog(f *testing.F) {
	for _, c := range installLogs {
		f.Add(c.text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		log := parseInstallLog(text)
		require.GreaterOrEqual(t, log.Installs, 0)
		require.True(t, log.Installs > 0 || !log.Exited && log.Image == "")
		require.True(t, !log.Marked || strings.Contains(text, "ichor-mark=a1"))
		require.True(t, !log.Exited || strings.Contains(text, "exit_code"))
		require.Equal(t, InstallLog{Marked: true, Installs: 1, Image: loggedImage}, parseInstallLog(strings.ReplaceAll(text, "a1", "b2")+"\n"+loggedMark+loggedStart))
		require.Positive(t, parseInstallLog(loggedMark+loggedStart+loggedExit+text).Installs, "nothing hides an install that has run")
	})
}
