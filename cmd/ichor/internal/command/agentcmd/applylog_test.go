package agentcmd

import (
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/secret/scrub"
)

func TestRunLog_HasFailuresAndNoSecrets(t *testing.T) {
	const secret = "a-registry-password"
	scrubber := scrub.New()
	scrubber.Add(secret)
	var file strings.Builder
	log := copyLog(slog.New(slog.DiscardHandler), &file, scrubber).With("cluster", "prod")
	log.Debug("detail")
	log.Info("revision", "subject", secret)
	log.Warn("component failed", "problem", errors.New("cannot log in with "+secret))
	require.Regexp(t, `^\S+ level=INFO msg=revision .*\n.*"component failed" cluster=prod .*cannot log in`, file.String())
	require.NotContains(t, file.String(), secret)
}
