package plan

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNameAll(t *testing.T) {
	require.Equal(t, "db, w-1, w-2, w-08 to w-11, w-13", nameAll([]string{"w-1", "w-10", "w-11", "w-13", "w-2", "db", "w-08", "w-09"}))
}
