package intake

import (
	"path"

	"ichor.maesh.dev/internal/file/boundedfile"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
)

// largestOperation bounds what is kept of a file that does not decode. Its digest covers all of it.
const largestOperation = 64 << 10

// FilesInGit returns a cluster's operation files, including those that do not decode.
func FilesInGit(fleet *schema.Fleet, problems []schema.Problem, cluster, id string) []core.Submitted {
	var files []core.Submitted
	seen := map[string]bool{}
	add := func(file string, data []byte, digest string, spec *schema.OperationSpec) {
		if seen[file] {
			return
		}
		seen[file] = true
		s := core.Submitted{Source: core.SourceGit, File: file, Data: data, Digest: digest}
		if spec != nil {
			setSpec(&s, spec)
		}
		if _, signature, err := fleet.ReadRef(file, schema.FileRef{File: path.Base(file) + operation.SignatureSuffix}); err == nil {
			s.Signature = signature
		}
		files = append(files, s)
	}
	mine := func(owner string) bool {
		return owner == cluster || owner == "" && len(fleet.Clusters) == 1 && fleet.Clusters[0].Metadata.Name == cluster
	}
	for _, p := range problems {
		if p.Kind == schema.KindOperation && !seen[p.File] && mine(p.Cluster) { // a file may have thousands of problems
			if data, err := boundedfile.ReadFS(fleet.Tree, p.File); err == nil {
				add(p.File, data[:min(len(data), largestOperation)], operation.Digest(data), nil)
			}
		}
	}
	for _, op := range fleet.Operations {
		ref := op.Spec.ClusterRef
		if ref.Name != cluster && ref.ID != id && !(fleet.Cluster(ref.Name) == nil && mine(fleet.ClusterFor(op.Source.File, ref.Name))) {
			continue
		}
		if ops.Supported(op.Spec) { // The others are reported as ignored documents.
			add(op.Source.File, op.Raw, operation.Digest(op.Raw), &op.Spec)
		}
	}
	return files
}

// FileInInbox converts a file of the state's inbox.
func FileInInbox(file statefile.InboxFile) core.Submitted {
	s := core.Submitted{Source: core.SourceInbox, File: file.Key, Data: file.Data, Signature: file.Signature, Digest: operation.Digest(file.Data)}
	if op, refusal := operation.Read(file.Key, file.Data); refusal == nil {
		setSpec(&s, &op.Spec)
	}
	return s
}

func setSpec(s *core.Submitted, spec *schema.OperationSpec) {
	s.Spec = spec
	s.Kind = spec.Kind
	s.CreatedAt = spec.CreatedAt
	s.ExpiresAt = spec.ExpiresAt
}

// fileBase returns the file's printable base name.
func fileBase(s core.Submitted) string { return baseOf(s.File) }

func baseOf(file string) string { return printable.Text(path.Base(file)) }

// fileKey identifies a file by all that verification depends on: content, signature and name.
func fileKey(s core.Submitted) string {
	return s.Digest + " " + operation.Digest(s.Signature) + " " + fileBase(s)
}

// recordOfFile returns the state's record of a file, or nil.
func recordOfFile(s *clusterstate.State, f core.Submitted) *clusterstate.OperationState {
	return core.FindOperation(s, func(op *clusterstate.OperationState) bool {
		return op.Digest == f.Digest && baseOf(op.File) == fileBase(f)
	})
}
