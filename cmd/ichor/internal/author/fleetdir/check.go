package fleetdir

import (
	"fmt"
	"os"
	"slices"

	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
	"ichor.maesh.dev/validate/plaintext"
)

// checkFleet validates what was written, as ichor validate would. Only patches need rendering and
// a search for secrets.
func checkFleet(dir string, patched bool) error {
	engine, err := validate.NewForOnce()
	if err != nil {
		return failure.New(err, "this is a bug in ichor; please report it")
	}
	fleet, problems := schema.Load(os.DirFS(dir), []string{"."})
	findings := append(validate.FromProblems(problems), engine.Check(nil, fleet, validate.WithProblems(problems))...)
	var secrets []string
	if patched {
		configs, err := validate.RenderConfigs(fleet, nil)
		if err != nil {
			return failure.New(err, "")
		}
		found := plaintext.FindSecrets(fleet.Tree, []string{"."}, fleet).Findings
		findings = slices.Concat(findings, configs.Findings, found)
		for _, finding := range findings {
			if finding.Rule == validate.RuleSecret {
				secrets = append(secrets, finding.File)
			}
		}
	}
	for _, finding := range findings {
		if finding.Severity == validate.Error && slices.Contains(secrets, finding.File) {
			return failure.New(fmt.Errorf("%s:%d: the patch has a secret, which would be committed unencrypted", finding.File, finding.Line),
				"nothing was written; run init without that patch, then add it and encrypt it with 'ichor secrets seal' before 'ichor approve'")
		}
		if finding.Severity == validate.Error {
			return failure.New(fmt.Errorf("the generated files would be invalid: %s:%d: %s", finding.File, finding.Line, finding.Message), "correct the flags; nothing was written")
		}
	}
	return nil
}
