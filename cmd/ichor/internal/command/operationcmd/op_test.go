package operationcmd

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTheTimeThatAnOperationHasIsSaidInWords(t *testing.T) {
	for left, want := range map[time.Duration]string{
		-time.Second: "expired", 0: "expired", time.Second: "in less than a minute", 59 * time.Second: "in less than a minute", time.Minute: "in 1m",
		89 * time.Second: "in 1m", 10 * time.Minute: "in 10m", time.Hour: "in 1h", 70 * time.Minute: "in 1h10m", 24 * time.Hour: "in 24h",
	} {
		require.Equal(t, want, untilThen(left), left)
	}
}
