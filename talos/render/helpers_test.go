package render

import (
	"os"
	"strings"
	"sync"
	"testing"

	"ichor.maesh.dev/talos/secretbundle"
)

// testBundle is read from a file, so that the golden configs stay as they are.
var testBundle = sync.OnceValue(func() *secretbundle.Bundle {
	text, err := os.ReadFile("../testdata/bundle.yaml")
	if err != nil {
		panic(err)
	}
	bundle, err := secretbundle.Load(text)
	if err != nil {
		panic(err)
	}
	return bundle
})

// requireNoSecret fails when a secret of the test's bundle is in the text.
func requireNoSecret(t *testing.T, text string) {
	t.Helper()
	for _, secret := range testBundle().Scalars() {
		if strings.Contains(text, secret) {
			t.Fatal("the text holds a secret of the bundle")
		}
	}
}
