package initialmanifest

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/secret/cleartext"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/internal/yaml/yamllimit"
	"ichor.maesh.dev/schema"
)

// Set is the content of a cluster's initial manifests.
type Set struct {
	// Objects are in the order of creation: Namespaces and CustomResourceDefinitions, then the rest
	// as listed.
	Objects  []Object
	Problems []*Problem
	// Exposed has the other objects than Secrets that hold a secret in plaintext. They can be created.
	Exposed []*Problem
	// Unread has an error for each file that cannot be read, and Closed for each that cannot be decrypted.
	Unread, Closed []error

	total yamllimit.Usage
}

// Err returns the first reason why the objects must not be created, or nil.
func (s Set) Err() error {
	switch {
	case len(s.Unread) > 0:
		return s.Unread[0]
	case len(s.Closed) > 0:
		return s.Closed[0]
	case len(s.Problems) > 0:
		return s.Problems[0]
	}
	return nil
}

// Load reads and checks a cluster's initial manifests. identities may be nil.
func Load(fleet *schema.Fleet, cluster *schema.TalosCluster, identities *sealed.Identities) (s Set) {
	yamllimit.Large.Lock()
	defer yamllimit.Large.Unlock()
	for _, ref := range cluster.Spec.InitialManifests {
		if tooLarge(&s.total) {
			break
		}
		name, data, err := fleet.ReadRef(cluster.Source.File, schema.FileRef(ref))
		if err != nil {
			s.Unread = append(s.Unread, err)
			continue
		}
		s.add(cluster, name, data, identities)
	}
	s.Problems = append(s.Problems, Duplicates(s.Objects)...)
	slices.SortStableFunc(s.Objects, func(a, b Object) int { return cmp.Compare(a.rank(), b.rank()) })
	return s
}

func (s *Set) add(cluster *schema.TalosCluster, name string, data []byte, identities *sealed.Identities) {
	encrypted := sealed.IsSealed(data)
	if encrypted {
		var err error
		if data, err = identities.Decrypt(name, data); err != nil {
			s.Closed = append(s.Closed, err)
			return
		}
	}
	objects, err := parse(name, data, &s.total)
	if problem, ok := errors.AsType[*Problem](err); ok {
		s.Problems = append(s.Problems, problem)
	} else if len(objects) == 0 {
		s.Problems = append(s.Problems, &Problem{At: schema.Position{File: name},
			Message: "the file has no Kubernetes objects; generate it with 'ichor manifests add', or remove it from spec.initialManifests"})
	}
	for _, o := range objects {
		if o.Encrypted = encrypted; encrypted {
			o.rememberSecrets(identities)
		} else if cleartext.IsSecret(o.Object) {
			s.Problems = append(s.Problems, &Problem{At: o.At, Message: fmt.Sprintf("%s is in plaintext: %s; if it was pushed, treat it as leaked and replace it",
				o, encryptRemedy(cluster, name))})
		} else if what := cleartext.InObject(o.Object); what != "" {
			s.Exposed = append(s.Exposed, &Problem{o.At, fmt.Sprintf("%s has %s in plaintext: %s; if it was pushed, treat it as leaked and replace it",
				o, what, encryptRemedy(cluster, name)), true})
		}
		s.Objects = append(s.Objects, o)
	}
}

// Fits returns a [*Problem] if a new file has a mistake, or would make the set too large.
func (s *Set) Fits(name string, data []byte) error {
	_, err := parse(name, data, &s.total)
	return err
}

// encryptRemedy returns the command that moves a file's Secrets to an encrypted one.
func encryptRemedy(cluster *schema.TalosCluster, file string) string {
	name := strings.Trim(notLabel.ReplaceAllString(strings.ToLower(strings.TrimSuffix(path.Base(file), path.Ext(file))), "-"), "-")
	command := fmt.Sprintf("ichor manifests add %s %s --cluster %s --force", name, printable.Text(file), cluster.Metadata.Name)
	if file == path.Join(path.Dir(cluster.Source.File), "manifests", name+".yaml") {
		return fmt.Sprintf("run '%s'", command)
	}
	return fmt.Sprintf("remove the file from spec.initialManifests, run '%s', and delete the file", strings.TrimSuffix(command, " --force"))
}

var notLabel = regexp.MustCompile(`[^a-z0-9]+`)

// rememberSecrets leaves out the metadata. Otherwise every log would hide words like kube-system.
func (o Object) rememberSecrets(identities *sealed.Identities) {
	content := maps.Clone(o.Object)
	delete(content, "metadata")
	delete(content, "type")
	decoded := map[string]string{}
	data, _ := content["data"].(map[string]any)
	for key, value := range data {
		text, _ := value.(string)
		if plain, err := base64.StdEncoding.DecodeString(text); err == nil {
			decoded[key] = string(plain)
		}
	}
	if text, err := json.Marshal([]any{content, decoded}); err == nil {
		identities.Remember(text)
	}
}

func (o Object) rank() int {
	if kind := o.GetKind(); kind == "Namespace" || kind == "CustomResourceDefinition" {
		return 0
	}
	return 1
}

// Duplicates reports each object that is declared again. Only the first would be created.
func Duplicates(objects []Object) (problems []*Problem) {
	first := map[[4]string]schema.Position{}
	for _, o := range objects {
		key := [4]string{o.GroupVersionKind().Group, o.GetKind(), o.DefaultedNamespace(), o.GetName()}
		if o.rank() == 0 {
			key[2] = ""
		}
		if at, twice := first[key]; twice {
			problems = append(problems, &Problem{At: o.At, Message: fmt.Sprintf("%s is also declared at %s; remove one of them", o, Where(at))})
		} else {
			first[key] = o.At
		}
	}
	return problems
}
