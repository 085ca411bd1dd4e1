package e2e

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// secondComputer returns a laptop with a clone in the directory "second", the same keys and its own state.
func (l laptop) secondComputer() laptop {
	l.run(0, `git init -q --bare -b main remote.git; (cd fleet; git remote add origin ../remote.git; git push -qu origin main)
git clone -q remote.git second; mkdir home2; cp -r home/.ssh home/.gitconfig home2`)
	other := laptop{l.world, append(slices.Clip(l.env), "HOME="+l.path("home2"))}
	other.run(0, `ichor config set age-identity "$PWD"/home/.config/ichor/*.agekey
ichor config set allowed-signers "$PWD"/home/.config/ichor/*allowed_signers
ichor config set backup-root "$PWD/nas"; ichor config set state "file://$PWD/home2/state"`)
	return other
}

func TestLaptop_TwoComputersTakeTurns(t *testing.T) {
	first := newLab(t, "127.0.141")
	second := first.secondComputer()

	out := second.run(1, "cd second; ichor apply --yes")
	require.Regexp(t, `(?s)by passing its --state.*ichor cluster adopt prod`, out)
	second.run(0, "cd second; ichor cluster adopt prod --yes --follow")
	shutdown := signed(t, second.run(0, "cd second; ichor cluster shutdown prod --confirm prod --follow"))
	for _, node := range first.farm.Nodes() {
		node.PowerOn()
	}
	second.run(0, "cd second; ichor apply --yes; git push -q")

	before := first.changes()
	require.NotContains(t, first.run(0, "cd fleet; git pull -q; ichor status || true"), "queued until")
	out = first.run(1, "cd fleet; ichor apply --yes")
	require.Contains(t, out, "operation "+shutdown+" does not run (Skipped)")
	require.Contains(t, out, "ichor cluster adopt prod")
	require.Equal(t, before, first.changes(), "the other computer's adoption does not count here")

	first.run(0, "cd fleet; ichor cluster adopt prod --yes --follow")
	require.Contains(t, first.run(0, "cd fleet; ichor apply --yes; ichor status"), "Healthy: 2 of 2")
	for _, node := range first.farm.Nodes() {
		require.True(t, node.Powered())
		require.Len(t, node.Accepted("Shutdown"), 1)
	}
}
