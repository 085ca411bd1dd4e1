package secretedit

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMarkConflicts_KeepsBothTextsUntilTheUserChooses(t *testing.T) {
	file := &File{name: "site.age", Plain: []byte("# ==========\na: theirs\nb: same\n")}
	marked := markConflicts(file.Plain, []byte("# ==========\na: mine\nb: same"))
	require.Equal(t, "# ==========\n<<<<<<< the file now\na: theirs\n=======\na: mine\n>>>>>>> your unsaved edit\nb: same\n", string(marked))

	require.ErrorContains(t, file.checkResolved(marked), "line 2: site.age has changed since your edit")
	require.ErrorContains(t, file.checkResolved([]byte("<<<<<<< HEAD\na: b\n=======\n>>>>>>> other\n")), "line 1: the text has a conflict marker")
	require.ErrorContains(t, file.checkResolved([]byte("a: theirs\n=======\na: mine\n")), "line 2: the text has a conflict marker")
	require.NoError(t, file.checkResolved([]byte("# ==========\na: mine\nb: same\n")))
}
