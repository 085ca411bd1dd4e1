package rekey

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/change"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/sealed"
)

// RecipientsFor parses the nearest recipients.txt in or above a file's directory.
func RecipientsFor(tree fs.FS, name string) (string, []sealed.Recipient, error) {
	list, text, err := sealed.NearestRecipients(tree, name)
	if err != nil {
		return "", nil, failure.New(fmt.Errorf("cannot read the recipients for %s: %w", name, err), "add one age public key per line to "+
			"recipients.txt in the same directory")
	}
	recipients, err := sealed.ParseRecipients(list, text)
	if err != nil {
		return "", nil, failure.New(err, "nothing was changed")
	}
	return list, recipients, nil
}

// RecipientsChanged reports whether Git shows that a file with the given content was encrypted for
// other recipients. It is false if Git does not tell.
func RecipientsChanged(ctx context.Context, repo *change.Repository, name string, content []byte, recipients []sealed.Recipient) bool {
	file := &File{Name: name, Recipients: recipients, RecipientsBefore: len(recipients), old: content}
	(&Plan{repo: repo}).compareWithGit(ctx, file)
	return len(file.Added)+len(file.Removed) > 0
}

// compareWithGit records the recipients added and removed since the file was committed.
func (p *Plan) compareWithGit(ctx context.Context, file *File) {
	then, since, err := p.committedRecipients(ctx, file)
	if err != nil {
		file.HistoryProblem = err.Error()
		return
	}
	file.Since = since
	file.Added, file.Removed = without(file.Recipients, then), without(then, file.Recipients)
}

// committedRecipients returns the recipients in the commit that last changed a file, and its hash.
func (p *Plan) committedRecipients(ctx context.Context, file *File) ([]sealed.Recipient, string, error) {
	if p.repo.Checkout == nil {
		return nil, "", gitsource.ErrNoCheckout
	}
	head, err := p.repo.Checkout.Revision("HEAD")
	if err != nil {
		return nil, "", errors.New("the repository has no commits")
	}
	committed, err := fs.ReadFile(head.Tree, file.Name)
	if err != nil || !bytes.Equal(committed, file.old) {
		return nil, "", errors.New("this version of the file is not committed")
	}
	commit, err := p.repo.Checkout.UnchangedSince(ctx, head, file.Name)
	if err != nil {
		return nil, "", err
	}
	list, text, err := sealed.NearestRecipients(commit.Tree, file.Name)
	if err != nil {
		return nil, "", fmt.Errorf("the commit that added it (%.12s) has no recipients.txt for it", commit.Commit)
	}
	then, err := sealed.ParseRecipients(list, text)
	if err != nil {
		return nil, "", fmt.Errorf("cannot read %s in the commit that added the file (%.12s)", list, commit.Commit)
	}
	if len(then) != file.RecipientsBefore {
		return nil, "", fmt.Errorf("the commit that added it (%.12s) lists %d in %s, so it was encrypted for other recipients", commit.Commit, len(then), list)
	}
	return then, commit.Commit, nil
}

// without returns the recipients in some whose keys are not in others.
func without(some, others []sealed.Recipient) []string {
	var left []string
	for _, one := range some {
		if !slices.ContainsFunc(others, func(other sealed.Recipient) bool { return one.Key() == other.Key() }) {
			left = append(left, one.Text)
		}
	}
	return left
}
