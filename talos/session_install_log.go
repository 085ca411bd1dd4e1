package talos

import (
	"context"
	"regexp"
	"strconv"
	"strings"

	"google.golang.org/grpc/metadata"
)

// markKey is the request metadata that carries a mark. Talos logs the metadata of every call.
const markKey = "ichor-mark"

// maxMachinedLog is well above the 1 MiB that Talos keeps.
const maxMachinedLog = 4 << 20

// InstallLog is what the log of machined shows about calls to Install.
type InstallLog struct {
	// Marked means that the log has the mark, and that the other fields describe what follows it.
	// Otherwise they describe the whole log, which may have lost its oldest lines.
	Marked bool
	// Installs counts the installers that may have run, and Image is that of the last one. It is
	// empty if the line that names it is lost.
	Installs int
	Image    string
	// Exited means that the last installer ended with ExitCode.
	Exited   bool
	ExitCode int
}

// MarkLog leaves a mark in the log of machined, by a call that only reads. The log is a ring that
// every call adds to, so only a mark shows how far back it reaches without comparing clocks. A mark
// consists of letters, digits and hyphens.
func (s *Session) MarkLog(ctx context.Context, mark string) error {
	_, err := s.version(metadata.AppendToOutgoingContext(ctx, markKey, mark))
	return s.failed("marking its log", err)
}

// InstallLog reads the log of machined, on Talos 1.13 and later. The mark may be empty.
func (s *Session) InstallLog(ctx context.Context, mark string) (InstallLog, error) {
	var log InstallLog
	err := s.Log(ctx, LogRequest{Service: "machined", Tail: -1, Limit: maxMachinedLog}, func(line string) { log.Add(line, mark) })
	if err != nil {
		return InstallLog{}, err
	}
	return log, nil
}

// These match the lines of internal/app/lifecycle in Talos: plain text in 1.13, and JSON fields in 1.14.
var (
	installStarted = regexp.MustCompile(`starting upgrade(?:: installer_image=([^\s,]+), disk=| \{.*"installer_image": "([^"]+)")`)
	installExited  = regexp.MustCompile(`upgrade (?:completed successfully|completed|failed)(?:: exit_code=| \{.*"exit_code": )(\d{1,3})\}?$`)
	// installReturned matches the end of any call that got past the lock and the argument checks.
	installReturned = regexp.MustCompile(`(?:OK|Internal) \[/machine\.LifecycleService/Upgrade\] `)
	// installAborted matches the errors that precede the installer's process. A caller that dies
	// in the first moments of its call causes one.
	installAborted = regexp.MustCompile(`Internal \[/machine\.LifecycleService/Upgrade\] \S+ stream rpc error: code = Internal desc = upgrade failed: ` +
		`(?:failed to create (?:lease|container|task):|installer image "[^"]*" not found)`)
)

// Add updates the result with the next line of the log.
func (l *InstallLog) Add(line, mark string) {
	switch {
	case strings.Contains(line, "upgrade progress"):
		// The installer's own output may contain anything, and only shows that it ran.
		l.Installs = max(l.Installs, 1)
	case mark != "" && !l.Marked && (strings.Contains(line, markKey+"="+mark+";") || strings.HasSuffix(line, markKey+"="+mark+")")):
		*l = InstallLog{Marked: true}
	case installReturned.MatchString(line) && !installAborted.MatchString(line):
		// A start line that is missing or reworded must not pass for proof that nothing ran.
		l.Installs = max(l.Installs, 1)
	case strings.Contains(line, "upgrade"):
		if m := installStarted.FindStringSubmatch(line); m != nil {
			*l = InstallLog{Marked: l.Marked, Installs: l.Installs + 1, Image: m[1] + m[2]}
		} else if m := installExited.FindStringSubmatch(line); m != nil {
			l.Installs, l.Exited = max(l.Installs, 1), true
			l.ExitCode, _ = strconv.Atoi(m[1]) // The pattern admits only a small number.
		} else if l.Image != "" && !l.Exited && installAborted.MatchString(line) {
			l.Installs, l.Image = l.Installs-1, ""
		}
	}
}
