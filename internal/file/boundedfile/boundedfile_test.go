package boundedfile

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRead(t *testing.T) {
	for name, read := range map[string]func(string) ([]byte, error){
		"path": Read,
		"tree": func(file string) ([]byte, error) { return ReadFS(os.DirFS(filepath.Dir(file)), filepath.Base(file)) },
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "ca.pem")
			_, err := read(file)
			require.ErrorIs(t, err, fs.ErrNotExist)

			require.NoError(t, os.WriteFile(file, nil, 0o600))
			require.NoError(t, os.Truncate(file, MaxSize))
			data, err := read(file)
			require.NoError(t, err)
			require.Equal(t, MaxSize, len(data))

			require.NoError(t, os.Truncate(file, MaxSize+1))
			data, err = read(file)
			require.ErrorContains(t, err, "ca.pem: the file is larger than 16 MiB")
			require.Zero(t, len(data))
		})
	}
}
