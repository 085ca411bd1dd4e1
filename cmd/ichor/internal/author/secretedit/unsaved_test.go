package secretedit

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMarkConflicts_KeepsBothTextsUntilTheUserChooses(t *testing.T) {
	file := &File{name: "site.age", Plain: []byte("# ==========\na: theirs\nb: same\n")}
	marked := markConflicts(file.Plain, []byte("# ==========\na: mine\nb: same"))
	require.Equal(t, "# ==========\n<<<<<<< the file now\na: theirs\n=======\na: mine\n>>>>>>> your unsaved edit\nb: same\n", string(marked))

	require.ErrorContains(t, file.checkResolved(marked), "line 2")
	require.ErrorContains(t, file.checkResolved([]byte("a: theirs\n=======\na: mine\n")), "line 2")
	require.NoError(t, file.checkResolved([]byte("# ==========\na: mine\nb: same\n")))
}
