package render

import (
	"errors"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/validation"

	"ichor.maesh.dev/internal/secret/sealed"
)

// doubtful is an error that a patch which cannot be decrypted could resolve, in the way that how names.
type doubtful struct {
	error
	how error
}

func (d doubtful) Unwrap() []error { return []error{d.error, d.how} }

// reconsider returns the most certain error of a config that failed without its encrypted patches.
func (r *renderer) reconsider(failed error) error {
	mode, errMode := platformMode(r.options.Platform)
	base, errBase := r.generate()
	patches, errPatches := r.patches()
	if errors.Join(errMode, errBase, errPatches) != nil {
		return failed
	}
	for _, patch := range patches {
		if _, err := r.decode(base, patch); err != nil {
			return err
		}
	}
	patched, problems, _ := r.review(base, patches, mode)
	if len(problems) > 0 {
		if moved := r.oldStyle(patches, r.conflicts(patched)); moved != nil {
			return doubtful{moved, sealed.ErrMayDelete}
		}
	}
	conflicts := slices.DeleteFunc(slices.Clone(problems), func(problem string) bool { return !strings.Contains(problem, "already set") })
	if len(conflicts) > 0 {
		return doubtful{r.blame(errors.New(strings.Join(conflicts, "\n")), base, patches, mode), sealed.ErrMayDelete}
	}
	if misplaced := misplacedSetting(strings.Join(problems, "\n"), patches); misplaced != nil {
		return doubtful{misplaced, sealed.ErrMayOverride}
	}
	problems = slices.DeleteFunc(problems, func(problem string) bool {
		return !slices.ContainsFunc(patches, func(patch *loadedPatch) bool { return patch.isQuotedIn(problem) })
	})
	if len(problems) > 0 {
		return doubtful{r.blame(errors.New(strings.Join(problems, "\n")), base, patches, mode), sealed.ErrMayOverride}
	}
	return doubtful{failed, sealed.ErrMayComplete}
}

// review applies patches to base, and returns the validator's problems and warnings if that succeeds.
func (r *renderer) review(base config.Provider, patches []*loadedPatch, mode validation.RuntimeMode) (patched config.Provider, problems, warnings []string) {
	patched, err := r.lay(base, patches)
	if err == nil {
		patched, err = r.keepSections(patched)
	}
	if err != nil {
		return nil, nil, nil
	}
	if warnings, err = r.validate(patched, mode); err != nil {
		problems = sentences(err)
	}
	return patched, problems, warnings
}

// isQuotedIn reports whether a text quotes a value of the patch, other than the name of a document.
func (p *loadedPatch) isQuotedIn(text string) bool {
	return p.find(func(keys []string, value string) bool {
		return value != "" && !(len(keys) == 1 && isIdentity(keys[0])) && (strings.Contains(text, `"`+value+`"`) || strings.Contains(text, "'"+value+"'"))
	}) != nil
}
