package change

import (
	"fmt"
	"io/fs"
	"path"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
)

// fileUse is a file that a document needs, which may be its own.
type fileUse struct {
	file, cluster string
	document      schema.Position
	// referenced is set if a commit with the document is invalid without the file.
	referenced bool
}

// hiddenFiles reports the files of a working tree's fleet that 'git add' would leave out of a commit.
func (r *Repository) hiddenFiles(fleet *schema.Fleet) ([]validate.Finding, error) {
	if r.Checkout == nil {
		return nil, nil
	}
	uses := fileUses(fleet)
	names := make([]string, len(uses))
	for n, use := range uses {
		names[n] = use.file
	}
	hidden, err := r.Checkout.Hidden(names)
	if err != nil {
		return nil, err
	}
	var findings []validate.Finding
	reported := map[[2]string]bool{}
	for _, use := range uses {
		cause, isHidden := hidden[use.file]
		key := [2]string{use.cluster, use.file}
		if !isHidden || reported[key] {
			continue
		}
		if _, both := hidden[use.document.File]; both && use.file != use.document.File {
			continue // The commit lacks the document too, and that is reported.
		}
		reported[key] = true
		finding := validate.Finding{Rule: validate.RuleSchema, Severity: validate.Warning, Position: use.document, Cluster: use.cluster,
			Message: printable.Text(hiddenMessage(use.file, cause))}
		if use.referenced {
			finding.Severity = validate.Error
		}
		findings = append(findings, finding)
	}
	return findings, nil
}

func hiddenMessage(file string, cause gitsource.HiddenBy) string {
	if cause.Submodule != "" {
		return fmt.Sprintf("commits do not contain %s, because %s is a submodule or another repository; copy the file into this repository", file, cause.Submodule)
	}
	return fmt.Sprintf("commits do not contain %s, because Git ignores it (%s); change that rule, or add the file with 'git add --force'", file, cause.Rule)
}

func fileUses(fleet *schema.Fleet) []fileUse {
	uses := make([]fileUse, 0, fleet.Files)
	seen := make(map[[2]string]bool, fleet.Files)
	add := func(document schema.Position, cluster string) {
		key := [2]string{cluster, document.File}
		if seen[key] {
			return
		}
		seen[key] = true
		uses = append(uses, fileUse{file: document.File, cluster: cluster, document: document})
		for _, file := range fleet.References(document.File) {
			uses = append(uses, fileUse{file: file, cluster: cluster, document: document, referenced: true})
		}
	}
	addIfPresent := func(document schema.Position, cluster, file string) {
		if _, err := fs.Stat(fleet.Tree, file); err == nil {
			uses = append(uses, fileUse{file: file, cluster: cluster, document: document})
		}
	}
	for _, o := range fleet.Clusters {
		add(o.Source.Position, o.Metadata.Name)
		addIfPresent(o.Source.Position, o.Metadata.Name, path.Join(path.Dir(o.Source.File), o.Spec.NextSecrets().File))
	}
	for _, o := range fleet.Machines {
		add(o.Source.Position, o.Spec.ClusterRef.Name)
	}
	for _, o := range fleet.Backups {
		add(o.Source.Position, o.Spec.ClusterRef.Name)
	}
	for _, o := range fleet.Operations {
		add(o.Source.Position, o.Spec.ClusterRef.Name)
		addIfPresent(o.Source.Position, o.Spec.ClusterRef.Name, o.Source.File+operation.SignatureSuffix)
	}
	for _, o := range fleet.Policies {
		add(o.Source.Position, "")
	}
	return uses
}
