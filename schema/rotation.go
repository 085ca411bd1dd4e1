package schema

import (
	"fmt"
	"path"
	"strings"
)

// NextSecrets returns the bundle that a CA rotation moves to: secrets.next.age beside secrets.age.
func (s ClusterSpec) NextSecrets() FileRef {
	extension := path.Ext(s.Secrets.File)
	return FileRef{File: strings.TrimSuffix(s.Secrets.File, extension) + ".next" + extension}
}

func summarizeRotation(s OperationSpec) string {
	r := s.CARotation
	text := fmt.Sprintf("replaces the %s CA of %s (sha256 %s) with a new one (sha256 %s)", r.Authority, s.ClusterRef.Name, r.From, r.To)
	if r.SkipGates {
		text += ", skipping health gates"
	}
	return text
}
