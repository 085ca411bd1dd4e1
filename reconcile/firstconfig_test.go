package reconcile

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"ichor.maesh.dev/internal/testing/talossim"
	"ichor.maesh.dev/reconcile/internal/core"
)

func TestFirstConfig_RefusalStaysDuringRetries(t *testing.T) {
	withModelLab(t, 1, 0, func(t *testing.T, l *lab) {
		l.farm[0].Inject(talossim.Fault{Method: "ApplyConfiguration", Kind: refusedOnce().Kind, Code: codes.InvalidArgument, Times: 4})
		require.Nil(t, core.FindCondition(l.pushUntil("cp-1", "Ready"), "ConfigRefused"))
		var reasons []string
		for _, change := range regexp.MustCompile(`msg=machine .* reason=(Config\w+)`).FindAllStringSubmatch(l.log.String(), -1) {
			reasons = append(reasons, change[1])
		}
		require.Equal(t, []string{"Configuring", "ConfigRefused", "Configuring"}, reasons)
	})
}
