package plan

import (
	"strings"

	"ichor.maesh.dev/validate"
)

// markDeadFields adds to the edit of a field that a patch overrides it.
func (c *clusterPlan) markDeadFields() error {
	if len(c.out.Edits) == 0 {
		return nil
	}
	dead, err := validate.DeadFields(c.change.Proposed, c.name, c.options.Identities, c.change.Findings)
	if err != nil {
		return err
	}
	paths := map[[2]string][]string{}
	for _, field := range dead {
		document := [2]string{field.Kind, field.Name}
		paths[document] = append(paths[document], field.Path)
	}
	for n := range c.out.Edits {
		e := &c.out.Edits[n]
		for _, path := range paths[[2]string{e.Kind, e.Name}] {
			switch {
			case e.Field == path, strings.HasPrefix(e.Field, path+".") && path == "spec.install.diskSelector":
				e.Sentence += "; no effect, because a patch overrides it"
				e.overridden = true
			case strings.HasPrefix(path, e.Field+"["): // The edit of a list can include other items.
				e.Sentence += "; a patch overrides " + path
			}
		}
	}
	return nil
}
