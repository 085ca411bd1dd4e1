package rekey

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"ichor.maesh.dev/internal/file/wholefile"
	"ichor.maesh.dev/internal/helper/failure"
)

// Apply replaces all files, and rolls back if one fails. It refuses if a file changed since [Prepare].
func (p *Plan) Apply(ctx context.Context) error {
	for _, file := range p.Files {
		now, err := fs.ReadFile(p.repo.Tree, file.Name)
		if err != nil || !bytes.Equal(now, file.old) {
			return failure.Refuse(fmt.Errorf("%s was modified during the rekey; nothing was changed", file.Name), "run the command again")
		}
	}
	if err := ctx.Err(); err != nil {
		return failure.New(fmt.Errorf("interrupted; nothing was changed: %w", err), "")
	}
	for n, file := range p.Files {
		err := wholefile.Save(p.path(file), file.encrypted, file.mode, true)
		if err == nil {
			err = p.verify(file)
		}
		if err != nil {
			return p.rollBack(p.Files[:n+1], fmt.Errorf("writing %s: %w", file.Name, err))
		}
	}
	return nil
}

// verify reads a written file back and, if possible, decrypts it.
func (p *Plan) verify(file *File) error {
	written, err := os.ReadFile(p.path(file))
	if err != nil {
		return err
	}
	if !bytes.Equal(written, file.encrypted) {
		return errors.New("the file on disk differs from what was written")
	}
	if !file.Verified {
		return nil
	}
	plain, _, err := p.identities.Open(file.Name, written)
	if err != nil {
		return err
	}
	if !bytes.Equal(plain, file.plain) {
		return errors.New("the decrypted contents differ from the original")
	}
	return nil
}

// rollBack restores as many of the old files as it can.
func (p *Plan) rollBack(files []*File, cause error) error {
	hint := "all files are unchanged"
	for _, file := range files {
		if err := wholefile.Save(p.path(file), file.old, file.mode, true); err != nil {
			cause = fmt.Errorf("%w; cannot roll back %s: %w", cause, file.Name, err)
			hint = "restore the listed files with 'git checkout'; the others are unchanged"
		}
	}
	return failure.New(cause, hint)
}

func (p *Plan) path(file *File) string {
	return filepath.Join(p.repo.Dir, filepath.FromSlash(file.Name))
}
