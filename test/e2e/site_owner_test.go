package e2e

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/internal/helper/sleep"
	"ichor.maesh.dev/schema"
)

// This file has what the owner of a site types.

const clusterFile = clusterDir + "/cluster.yaml"

// inFleet runs a script in the checkout, and requires its exit code.
func (s *site) inFleet(code int, script string) string {
	s.t.Helper()
	started := time.Now()
	out := s.run(code, "cd fleet; "+script)
	s.t.Logf("$ %s # %s\n%s", script, time.Since(started).Round(time.Second), out)
	return out
}

// awaitPrinted repeats a command until its output matches a pattern, and returns the submatches.
func (s *site) awaitPrinted(command, pattern string) (match []string) {
	s.t.Helper()
	await(s.t, pattern, func(ctx context.Context) error {
		out := s.run(0, "cd fleet; "+command+" || true")
		match = regexp.MustCompile(pattern).FindStringSubmatch(out)
		if match == nil {
			_ = sleep.For(ctx, clock.RealClock{}, time.Second) // Each attempt starts a process. await reports the deadline.
			return fmt.Errorf("%s prints: %s", command, out)
		}
		return nil
	})
	return match
}

// edit replaces the only match of a pattern in a file of the checkout.
func (s *site) edit(file, pattern, replacement string) {
	s.t.Helper()
	text := s.readFile(file)
	compiled := regexp.MustCompile("(?m)" + pattern)
	require.Len(s.t, compiled.FindAllString(text, -1), 1, "%s in:\n%s", pattern, text)
	s.writeFile("fleet/"+file, compiled.ReplaceAllString(text, replacement))
}

// declared returns the TalosMachine with the address of a simulated machine.
func (s *site) declared(name string) *schema.TalosMachine {
	fleet, problems := schema.Load(os.DirFS(s.path("fleet")), []string{"."})
	require.Empty(s.t, problems)
	for _, m := range fleet.Machines {
		if m.Spec.Endpoint == s.farm.Node(name).Address() {
			return m
		}
	}
	require.FailNow(s.t, name+" is not in Git")
	return nil
}

// commit validates the changes as CI would, and commits them.
func (s *site) commit(subject string) {
	s.t.Helper()
	s.inFleet(0, "git add -A; ichor validate --base HEAD; git commit -qm '"+subject+"'")
}

// converge requires that HEAD is applied, and that all machines are healthy.
func (s *site) converge() string {
	s.t.Helper()
	command := "ichor apply --yes"
	if s.agent != nil {
		command = "ichor status --wait 9m --commit HEAD"
	}
	out := s.inFleet(0, command)
	require.Regexp(s.t, fmt.Sprintf(`(?s)health: Healthy: %d of %[1]d .*sync: success`, len(s.farm.Nodes())), out)
	return out
}

func (s *site) runAgent() {
	s.agent = s.startProcess("agent", []string{"agent", "--listen", "none", "--log-format", "json", "--interval", "1s"}, s.env)
	s.agent.awaitSaying(0, `"held":true`)
}

func (s *site) importCluster() {
	s.t.Log(s.run(0, "ichor import cluster --talosconfig ~/.talos/config --out fleet --observe --backup-to ~/ichor-backups --save-config --commit"))
	require.Contains(s.t, s.inFleet(0, "ichor apply"), "sync: observed")
}

// takeControl needs an adoption, because the import has corrected the installer.
func (s *site) takeControl() {
	s.edit(clusterFile, `^  mode: observe.*\n`, "")
	s.commit("Take control")
	require.Contains(s.t, s.inFleet(3, "ichor apply --yes"), "prod waits (Adopting)")
	s.inFleet(0, "ichor cluster adopt prod --yes")
	s.converge()
}

// redeclare gives a recreated machine a new name and its new UUID, and keeps its hostname. It returns the new name.
func (s *site) redeclare(name string) string {
	m := s.declared(name)
	renamed := m.Metadata.Name + "-b"
	s.edit(m.Source.File, `\bname: `+m.Metadata.Name+`\b`, "name: "+renamed)
	s.edit(m.Source.File, m.Spec.UUID, s.farm.Node(name).UUID())
	if m.Spec.Hostname == "" {
		s.edit(m.Source.File, `^spec:$`, "spec:\n  hostname: "+s.nodeNames[m.Spec.Endpoint])
	}
	return renamed
}
