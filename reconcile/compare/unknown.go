package compare

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"regexp"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/render"
)

// UnknownValues returns what logs must hide of the values that only a machine's active config has.
func (c *Comparer) UnknownValues(m *schema.TalosMachine, o talos.Observation) []string {
	wanted, err := c.Desired(m, o)
	if err != nil {
		return nil // The machine's status reports it.
	}
	values, _ := render.UnknownSecrets(o.Active, wanted)
	return values
}

var removesHidden = regexp.MustCompile(`(?m)^-.*\(hidden \d+\)`)

// replacedValues returns ConfigView.Replaced. The digest is keyed, because it is stored.
func replacedValues(diff string, active config.Provider, wanted *render.Rendered) string {
	if !removesHidden.MatchString(diff) {
		return ""
	}
	values, _ := render.UnknownValues(active, wanted) // The diff had the same inputs.
	mac := hmac.New(sha256.New, []byte(wanted.Config.Machine().Security().Token()))
	fmt.Fprintf(mac, "%q", values)
	return fmt.Sprintf("%.8x", mac.Sum(nil))
}
