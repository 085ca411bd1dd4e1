package initialmanifest

import (
	"fmt"
	"strings"

	"sigs.k8s.io/yaml"

	"ichor.maesh.dev/internal/secret/cleartext"
)

// ForRelease marks the output of 'helm template' as a release, and adds its Namespace unless
// others declares it. It drops the hooks that an installation would not run.
func ForRelease(objects, others []Object, namespace, release string) (kept, dropped []Object) {
	for _, o := range objects {
		switch hooks := o.Annotation(helmHook); {
		case hooks == "":
			o.SetHelmRelease(namespace, release)
		case strings.Contains(hooks, "-install"): // A hook is not part of the release.
			o.setMetadata("annotations", helmNamespace, namespace)
		default:
			dropped = append(dropped, o)
			continue
		}
		kept = append(kept, o)
	}
	return withNamespace(kept, others, namespace), dropped
}

// Split separates the objects that must be encrypted from the others.
func Split(objects []Object) (plain, secrets []Object) {
	for _, o := range objects {
		if cleartext.IsSecret(o.Object) || cleartext.InObject(o.Object) != "" {
			secrets = append(secrets, o)
		} else {
			plain = append(plain, o)
		}
	}
	return plain, secrets
}

// Encode returns the objects as YAML documents.
func Encode(objects []Object) (text []byte, _ error) {
	for _, o := range objects {
		document, err := yaml.Marshal(o.Object)
		if err != nil {
			return nil, fmt.Errorf("cannot encode %s as YAML", o)
		}
		text = append(append(text, "---\n"...), document...)
	}
	return text, nil
}
