package report

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
)

func TestReport(t *testing.T) {
	report := Report{
		Findings: []validate.Finding{{Rule: "r", Severity: validate.Error, Position: schema.Position{File: "a.yaml", Line: 3, Column: 5},
			Kind: "TalosMachine", Name: "cp-1", Cluster: "prod", Message: "it's <wrong>\x1b[31m & more"}},
		Checked: Checked{Files: 2, Objects: 3, Rules: 4, Base: "main"},
	}
	var out bytes.Buffer
	require.NoError(t, report.WriteText(&out, TextOptions{}))
	require.Equal(t, "a.yaml:3:5: error: r: it's <wrong> & more\n", out.String())

	out.Reset()
	require.NoError(t, report.WriteJSON(&out))
	require.JSONEq(t, `{
		"findings": [{"rule": "r", "severity": "error", "file": "a.yaml", "line": 3, "column": 5, "kind": "TalosMachine",
			"name": "cp-1", "cluster": "prod", "message": "it's <wrong>\u001b[31m & more"}],
		"checked": {"files": 2, "objects": 3, "rules": 4, "rendered": 0, "base": "main"}}`, out.String())
	var back Report
	require.NoError(t, json.Unmarshal(out.Bytes(), &back))
	require.Equal(t, report, back)

	out.Reset()
	report.Findings[0].Message = "\u202egnp.exe \u009b31m \U000e0001 é 漢"
	require.NoError(t, report.WriteJSON(&out))
	require.Contains(t, out.String(), `\u202egnp.exe \u009b31m \udb40\udc01 é 漢`)
	require.NoError(t, json.Unmarshal(out.Bytes(), &back))
	require.Equal(t, report, back)

	out.Reset()
	require.NoError(t, Report{}.WriteJSON(&out))
	require.JSONEq(t, `{"findings": [], "checked": {"files": 0, "objects": 0, "rules": 0, "rendered": 0, "base": ""}}`, out.String())
	one, err := json.Marshal(validate.Finding{})
	require.NoError(t, err)
	require.JSONEq(t, `{"rule": "", "severity": "", "file": "", "line": 0, "column": 0, "kind": "", "name": "", "cluster": "", "message": ""}`, string(one))
}

func TestAFindingWithoutALineNamesTheFile(t *testing.T) {
	for want, at := range map[string]schema.Position{
		"error: r: m":             {},
		"a.yaml: error: r: m":     {File: "a.yaml"},
		"a.yaml:3: error: r: m":   {File: "a.yaml", Line: 3},
		"a.yaml:3:4: error: r: m": {File: "a.yaml", Line: 3, Column: 4},
	} {
		require.Equal(t, want, validate.Finding{Rule: "r", Severity: validate.Error, Position: at, Message: "m"}.String())
	}
}
