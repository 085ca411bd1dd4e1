package manual

import (
	"log"
	"os"
	"testing"
)

// testdata is this package's directory of that name, as seen from the manual.
const testdata = "../test/tools/manual/testdata/"

// TestMain runs the tests in the manual's directory, so that their paths are those of its links.
func TestMain(m *testing.M) {
	if err := os.Chdir("../../../docs"); err != nil {
		log.Fatal(err)
	}
	m.Run()
}
