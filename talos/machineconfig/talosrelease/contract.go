package talosrelease

import (
	"fmt"

	"github.com/siderolabs/talos/pkg/machinery/config"
)

// ParseContract gives the machinery's form of a contract. Empty means v1.13.
func ParseContract(contract string) (*config.VersionContract, error) {
	if contract == "" {
		return config.TalosVersion1_13, nil
	}
	version, err := config.ParseContractFromVersion(contract)
	if err != nil {
		return nil, fmt.Errorf("contract %q is not a Talos version; use a value such as v1.13", contract)
	}
	if version.Greater(NewestContract) {
		return nil, fmt.Errorf("contract %s is not supported; the newest supported contract is %s", version, NewestContract)
	}
	return version, nil
}

// NewestContract is the contract of the newest supported release.
var NewestContract, _ = config.ParseContractFromVersion(Newest)

// OldestRelease returns the oldest supported Talos release, such as v1.12, that has all the
// document kinds of a config. It does not consider fields.
func OldestRelease(provider config.Provider) string {
	oldest := Oldest
	for _, document := range provider.Documents() {
		if needs := OfKind(document.Kind()); !AtLeast(oldest, needs) {
			oldest = needs
		}
		for _, field := range NewerFields(document) {
			if !AtLeast(oldest, field.Release()) {
				oldest = field.Release()
			}
		}
	}
	return oldest
}
