package render

import (
	"cmp"
	"errors"
	"fmt"
	"hash/maphash"
	"path"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/secret/cleartext"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/internal/expand"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// Lint lists the mistakes in patches that do not prevent rendering.
type Lint struct {
	// Variables are templates that another tool was meant to fill in.
	Variables []*Error
	// Secrets are the credentials in an unencrypted patch.
	Secrets []*Error
	// Kinds are documents that the machine's Talos version does not have.
	Kinds []*Error
	// Retyped are strings that were decoded as numbers or booleans.
	Retyped []*Error
	// Misread are encodings, repeated keys and tags that change what a patch means.
	Misread []*Error
	// Impossible are conditions and comparisons that cannot be true.
	Impossible []*Error
}

// maxLint limits the mistakes of one kind that are reported for a patch.
const maxLint = 20

var fingerprintSeed = maphash.MakeSeed()

// Lint checks each patch of a machine on its own, so it works even if another cannot be decrypted.
func (c *Checker) Lint(machine *schema.TalosMachine) Lint {
	r := &renderer{cluster: c.cluster, machine: machine, bundle: c.bundle, options: c.options, shared: c}
	all := Lint{Retyped: retyped(machine.Source, "spec.install.diskSelector", func([]string) bool { return true })}
	all.Retyped = slices.Concat(all.Retyped, retypedValues(c.cluster.Source), retypedValues(machine.Source))
	type key struct {
		at             schema.Position
		field, version string
	}
	version := r.target().Version
	for _, ref := range r.patchRefs() {
		k := key{ref.source.Position, ref.field, version}
		if ref.File != "" {
			k = key{field: path.Join(path.Dir(ref.source.File), ref.File), version: version}
		}
		warned := 0
		r.warn = func(message string) {
			if warned++; warned <= maxLint {
				all.Impossible = append(all.Impossible, &Error{Position: positionOf(ref.source, ref.field+".when"), Message: message})
			}
		}
		if applies, _ := r.applies(ref); !applies { // Rendering reports the error.
			if warned == 0 {
				r.checkRoles(ref)
			}
			continue
		}
		known, ok := c.linted.Load(k)
		if ref.Expand {
			known = r.lint(ref) // The result depends on the machine.
		} else if !ok {
			known = r.lint(ref)
			c.linted.Store(k, known)
		}
		one := known.(Lint)
		all = Lint{append(all.Variables, one.Variables...), append(all.Secrets, one.Secrets...),
			append(all.Kinds, one.Kinds...), append(all.Retyped, one.Retyped...), append(all.Misread, one.Misread...), all.Impossible}
	}
	return all
}

// checkRoles warns of a condition that is false for every role that its list applies to.
func (r *renderer) checkRoles(ref patchRef) {
	roles := expand.Roles
	if strings.HasPrefix(ref.field, "spec.patches.controlPlane") || strings.HasPrefix(ref.field, "spec.patches.worker") {
		roles = []string{string(r.machine.Spec.Role)}
	}
	if !slices.ContainsFunc(roles, func(role string) bool { return expand.Possible(ref.When, role) }) {
		r.warn(fmt.Sprintf("the condition is false whenever machine.role is %s, so the patch never applies; correct it, or move the patch to another list",
			plural.Join(roles, "or")))
	}
}

func (r *renderer) lint(ref patchRef) (found Lint) {
	patch, err := r.resolve(ref)
	if err != nil {
		return found // Rendering reports it.
	}
	if mistake, ok := errors.AsType[*Error](patch.mistake); ok {
		found.Misread = append(found.Misread, mistake)
	}
	secrets := r.secretsOf(patch)
	report := func(list *[]*Error, node *yaml.Node, message string) {
		if len(*list) < maxLint {
			placed, _ := errors.AsType[*Error](patch.problem(spotOf(node), errors.New(message)))
			*list = append(*list, placed)
		}
	}
	for _, document := range patch.nodes {
		root := content(document)
		if root == nil || root.Kind != yaml.MappingNode {
			continue
		}
		kind := kindOf(root)
		// checkKinds rejects the kinds of v1.14 and later, which no older fleet can have.
		if needs := talosrelease.Introduced(kind); !talosrelease.AtLeast(needs, "v1.14") && !talosrelease.AtLeast(r.target().Version, needs) {
			report(&found.Kinds, root, fmt.Sprintf("%s needs Talos %s or later; upgrade first, or remove the document", kind, needs))
		}
		found.Retyped = append(found.Retyped, retyped(ref.source, ref.field+".inline", func(keys []string) bool {
			return isStringField(documentType(root), keys)
		})...)
		eachScalar(cleartext.Rejoin(root), nil, func(keys []string, value *yaml.Node) {
			if why := templateProblem(kind, keys, value, patch.sealed); why != "" {
				report(&found.Variables, value, why)
			} else if what := secrets[value.Value]; what != "" && len(found.Secrets) < maxLint {
				report(&found.Secrets, value, fmt.Sprintf("%s holds a secret in plain text; move it to a patch file "+
					"encrypted with 'ichor secrets seal', and replace the secret if it was pushed", what))
				if !ref.Expand { // An expanded value can differ for each new machine.
					secret := cmp.Or(cleartext.FileCredentials(keys, value.Value), value.Value) // The rest of a file may change.
					found.Secrets[len(found.Secrets)-1].Fingerprint = maphash.String(fingerprintSeed, secret)
				}
			}
		})
	}
	return found
}

// eachScalar visits the values below a node with the keys that lead to them. An aliased value is
// visited once, at its anchor.
func eachScalar(node *yaml.Node, keys []string, visit func(keys []string, value *yaml.Node)) {
	if node.Kind == yaml.ScalarNode {
		visit(keys, node)
	}
	for n, child := range node.Content {
		if node.Kind != yaml.MappingNode {
			eachScalar(child, keys, visit)
		} else if n%2 == 1 && len(keys) < maxNesting {
			eachScalar(child, append(keys, node.Content[n-1].Value), visit)
		}
	}
}

var (
	template = regexp.MustCompile(`\$\{[A-Za-z_]\w*(:?[-=?+][^}]*)?\}|\{\{-?\s*[.$A-Za-z_][^{}]*\}\}|^\$[A-Z][A-Z0-9_]{2,}$|^ENC\[AES256_GCM`)
	// talosVariables are expanded by Talos itself, in the talos.config kernel argument.
	talosVariables = regexp.MustCompile(`(?i)\$\{(uuid|serial|mac|hostname|code)\}`)
	// vaultReference matches the references of 1Password, Akeyless and vals.
	vaultReference = regexp.MustCompile(`(?:^|[^\w.+-])((?:op|ak|(?:secret)?ref\+[a-z0-9]+)://\S+)`)
	// wholeReference matches a text that is one reference. A 1Password item may have spaces.
	wholeReference = regexp.MustCompile(`^\s*(op|ak|(secret)?ref\+[a-z0-9]+)://.+\s*$`)
	// embedded are the keys and kinds that hold text for other programs, which have their own variables.
	embedded = []string{"content", "contents", "manifest", "pod", "pods", "udev", "UdevRulesConfig", "ContainerConfig"}
)

const doubledDollar = "write $patch instead of $$patch: Ichor does not substitute variables, so $ needs no escaping"

// templateProblem describes the unfilled template in a value or its keys, or returns "".
func templateProblem(kind string, keys []string, value *yaml.Node, encrypted bool) string {
	isEmbedded := func(key string) bool { return slices.Contains(embedded, key) }
	if (isEmbedded(kind) || slices.ContainsFunc(keys, isEmbedded)) && !wholeReference.MatchString(value.Value) ||
		strings.Contains(value.LineComment, "ichor:literal") {
		return ""
	}
	if slices.Contains(keys, "$$patch") {
		return doubledDollar
	}
	text, field := value.Value, strings.Join(keys, ".")
	if strings.HasPrefix(text, "talos.config=") {
		text = talosVariables.ReplaceAllString(text, "")
	}
	match := cmp.Or(template.FindString(text), template.FindString(field))
	if reference := vaultReference.FindStringSubmatch(text); match == "" && reference != nil {
		match = reference[1]
	}
	const advice = ", which Ichor does not fill in; write the value, in an encrypted patch if it is secret"
	switch {
	case match == "":
		return ""
	case strings.Contains(text+field, "${{"):
		return "the patch contains an expression that is not evaluated; add expand: true where the patch is listed"
	case encrypted:
		return "the patch contains a variable or a vault reference" + advice
	}
	return fmt.Sprintf("%.100s contains %.60q%s", printable.Text(field), match, advice)
}

// find returns the first value of the patch that matches, or nil.
func (p *loadedPatch) find(matches func(keys []string, value string) bool) (found *yaml.Node) {
	for _, document := range p.nodes {
		eachScalar(document, nil, func(keys []string, value *yaml.Node) {
			if found == nil && matches(keys, value.Value) {
				found = value
			}
		})
	}
	return found
}
