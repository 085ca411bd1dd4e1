package scaffold

import (
	"bytes"
	"embed"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"text/template"
	"time"

	"sigs.k8s.io/yaml"

	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/schema"
)

//go:embed templates/*.tmpl
var files embed.FS

// Cluster is what cluster.yaml says.
type Cluster struct {
	Name, ID, Endpoint                        string
	TalosVersion, KubernetesVersion, Contract string
	ControlPlanes                             int
	// AllowUntested is the value of that annotation, or "".
	AllowUntested string
	// Schedulable says whether workloads may run on control planes.
	Schedulable bool
	// ServeLoadBalancers removes the label with which Talos excludes control planes from load balancers.
	ServeLoadBalancers bool
	// InstallImage may be empty: Talos's own installer. InstallDisk is that of every machine that names none.
	InstallImage, InstallDisk string
	// VIP, if set, is an address that the control planes share on the interface VIPLink.
	VIP, VIPLink string
	// CNI is none, cilium (none, and no kube-proxy), or anything else for Talos's default.
	CNI string
	Networks
	Upkeep
	// Patches lists patch files.
	Patches schema.PatchesSpec
}

// Upkeep holds the settings of a preset. Zero values are not written.
type Upkeep struct {
	// Defragment is a cron expression.
	Defragment string
	// ParallelWorkers also sets maxUnavailableWorkers, which limits it.
	ParallelWorkers string
	// EtcdQuota is in bytes.
	EtcdQuota int64
}

// YAML gives cluster.yaml.
func (c Cluster) YAML() ([]byte, error) { return render("cluster.yaml.tmpl", c) }

// UnapprovedComment follows "approved: false" in a generated machine.
const UnapprovedComment = " # set by 'ichor approve'"

// Machine is what a TalosMachine document says.
type Machine struct {
	Name, Cluster string
	Role          schema.Role
	// RoleIsGuessed says beside the role that it is to be chosen.
	RoleIsGuessed               bool
	Endpoint, UUID, Fingerprint string
	// Hostname is what the machine is to be called; empty leaves that to Talos.
	Hostname string
	// InstallImage and InstallDisk override the cluster's.
	InstallImage, InstallDisk string
	// Approval approves the machine; nil leaves it to someone else.
	Approval *schema.ApprovalDecision
	// Notes stand above the document as comments, one a line.
	Notes []string
}

// YAML gives one document.
func (m Machine) YAML() ([]byte, error) { return render("machine.yaml.tmpl", m) }

// CI is a system that checks every proposed change.
type CI string

// The systems that a workflow can be written for. Gitea and Forgejo run GitHub's.
const (
	GitHub CI = "github"
	GitLab CI = "gitlab"
)

// CIs lists the systems that a workflow can be written for.
func CIs() []CI { return []CI{GitHub, GitLab} }

// File is where a system looks for its workflow, from the top of the repository.
func (c CI) File() string {
	if c == GitLab {
		return ".gitlab-ci.yml"
	}
	return ".github/workflows/ichor.yaml"
}

// FileFrom returns File relative to the fleet's directory.
func (c CI) FileFrom(fleet string) string { return AtRoot(fleet, c.File()) }

// AtRoot returns the path from the fleet's directory to a file at the root of its repository.
func AtRoot(fleet, name string) string {
	if fleet == "." {
		return name
	}
	return strings.Repeat("../", strings.Count(fleet, "/")+1) + name
}

// Workflow returns the workflow that installs ichor from origin, and runs validate and plan.
// fleet is the fleet's path from the top of the repository.
func (c CI) Workflow(origin Origin, fleet string) ([]byte, error) {
	install, err := renderBetween("[[", "]]", "install.sh.tmpl", map[string]any{"Image": pinnedImage, "Source": pinnedSource, "Release": origin.Release})
	if err != nil {
		return nil, err
	}
	// GitHub's own syntax uses braces.
	return renderBetween("[[", "]]", string(c)+".yaml.tmpl", map[string]any{
		"Path":    pathArgument(fleet),
		"Release": origin.Release,
		"Image":   origin.Image, "Source": origin.Source, "Install": strings.Split(strings.TrimSpace(string(install)), "\n"),
	})
}

// pathArgument returns a path as an additional shell word, or "" for the top of the repository.
// Backslashes, unlike quotes, also keep it valid in a plain YAML scalar.
func pathArgument(fleet string) string {
	if fleet == "." {
		return ""
	}
	return " " + regexp.MustCompile(`[^-\pL\pN_./]`).ReplaceAllString(fleet, `\$0`)
}

// GitAttributes keeps Git from converting the line endings of signed and encrypted files.
const GitAttributes = "**/operations/** -text\n*.age -text\n"

// Readme gives README.md of a repository whose first cluster has that name. Identity is how the file with the age identity is
// named in it.
func Readme(cluster, identity, fleet string, cis []CI) ([]byte, error) {
	files := [][2]string{
		{"clusters/" + cluster + "/cluster.yaml", "cluster versions, control plane count and secrets"},
		{"clusters/" + cluster + "/machines/*.yaml", "one file per machine"},
		{"clusters/" + cluster + "/secrets.age", "Talos secrets, encrypted for the keys in recipients.txt"},
	}
	for _, ci := range cis {
		files = append(files, [2]string{ci.FileFrom(fleet), "runs ichor on every proposed change"})
	}
	return render("README.md.tmpl", map[string]any{"Files": columns(files), "Identity": identity, "CIs": cis, "Path": pathArgument(fleet)})
}

// columns gives a line a row, with what stands second beginning in the same column.
func columns(rows [][2]string) []string {
	var width int
	for _, row := range rows {
		width = max(width, len(row[0]))
	}
	lines := make([]string, 0, len(rows))
	for _, row := range rows {
		lines = append(lines, fmt.Sprintf("%-*s  %s", width, row[0], row[1]))
	}
	return lines
}

// Recipients gives recipients.txt.
func Recipients(recipients []string) []byte {
	text := "# Public keys (age or SSH, one per line) that can decrypt the *.age files in this directory.\n"
	return []byte(text + strings.Join(recipients, "\n") + "\n")
}

func render(name string, values any) ([]byte, error) { return renderBetween("{{", "}}", name, values) }

func renderBetween(left, right, name string, values any) ([]byte, error) {
	parsed, err := template.New(name).Delims(left, right).Funcs(template.FuncMap{"scalar": Scalar, "note": note, "time": timestamp}).ParseFS(files, "templates/"+name)
	if err != nil {
		return nil, fmt.Errorf("reading the template %s: %w", name, err)
	}
	var out bytes.Buffer
	if err := parsed.Execute(&out, values); err != nil {
		return nil, fmt.Errorf("rendering the template %s: %w", name, err)
	}
	return out.Bytes(), nil
}

// Scalar returns a YAML scalar that reads as exactly that string: plain where that is certain, quoted otherwise.
func Scalar(value any) string {
	text := fmt.Sprint(value)
	if !strings.ContainsAny(text, "#\n") && strings.TrimSpace(text) == text && printable.Text(text) == text {
		var read map[string]any
		if err := yaml.Unmarshal([]byte("v: "+text), &read); err == nil && read["v"] == text {
			return text
		}
	}
	return strconv.QuoteToASCII(text) // its escapes are among YAML's
}

// note keeps a comment on its line.
func note(text string) string { return printable.Text(text) }

func timestamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }
