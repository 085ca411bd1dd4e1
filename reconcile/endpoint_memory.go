package reconcile

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
)

// endpointMemory records in a directory which cluster endpoints have answered this computer. The state cannot,
// because another computer may have no route. Without a directory, it remembers nothing.
type endpointMemory struct{ dir string }

func (m endpointMemory) file(clusterID, url string) string {
	return filepath.Join(m.dir, "endpoints", fmt.Sprintf("%.16x", sha256.Sum256([]byte(clusterID+" "+url))))
}

func (m endpointMemory) hasAnswered(clusterID, url string) bool {
	if m.dir == "" {
		return false
	}
	_, err := os.Stat(m.file(clusterID, url))
	return err == nil
}

func (m endpointMemory) noteAnswer(clusterID, url string) error {
	if m.dir == "" {
		return nil
	}
	file := m.file(clusterID, url)
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	return os.WriteFile(file, nil, 0o600)
}
