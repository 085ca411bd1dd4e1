package reconcile

import (
	"context"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/reconcile/revisions"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
)

// Source is the watched branch. [*gitsource.Source] implements it.
type Source interface {
	Poll(ctx context.Context) (*gitsource.Revision, error)
	Seen() (*gitsource.Revision, error)
	LastGood() (*gitsource.Revision, error)
	MarkGood(commit string) error
	At(commit string) (*gitsource.Revision, error)
	Object(commit string) ([]byte, error)
	Since(ctx context.Context, from, to string) ([]*gitsource.Revision, error)
	Descends(ctx context.Context, tip, ancestor string) (bool, error)
	Approved(ctx context.Context, revision *gitsource.Revision, file string,
		approved func(*gitsource.Revision) (bool, error)) (*gitsource.Revision, error)
}

// Validator validates the change between two fleets. [*validate.Engine] implements it.
type Validator interface {
	Check(old, proposed *schema.Fleet, opts ...validate.Option) []validate.Finding
}

// SameDeclaration reports whether two fleets have the same files for a cluster, apart from its operations.
func SameDeclaration(a, b *schema.Fleet, cluster string) bool {
	declared := func(fleet *schema.Fleet) revisions.Digest {
		return revisions.NewContents(&gitsource.Revision{}, fleet, nil).Declared(cluster)
	}
	return a.Cluster(cluster) != nil && b.Cluster(cluster) != nil && declared(a) == declared(b)
}
