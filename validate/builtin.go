package validate

import (
	_ "embed"
	"fmt"
	"strings"

	"sigs.k8s.io/yaml"

	"ichor.maesh.dev/schema"
)

//go:embed rules.yaml
var builtin string

// builtinRules reads rules.yaml.
func builtinRules(c *compiler) ([]*rule, error) {
	var policy schema.Policy
	if err := yaml.UnmarshalStrict([]byte(builtin), &policy); err != nil {
		return nil, fmt.Errorf("read the built-in rules: %w", err)
	}
	var rules []*rule
	for _, r := range policy.Spec.Rules {
		if _, known := scopes()[r.Scope]; !known {
			return nil, fmt.Errorf("the built-in rule %s has the unknown scope %q", r.Name, r.Scope)
		}
		rules = append(rules, c.later(r))
	}
	return rules, nil
}

// rulesInWords explains the rules that are not written in CEL, in the order in which they are listed.
var rulesInWords = []struct{ name, text string }{
	{RuleSchema, "# Documents must have known kinds and fields, no duplicate or missing fields, and valid values.\n# " +
		"This is not a CEL rule: `ichor schema KIND` prints what is allowed.\n"},
	{RuleConfig, "# Each machine's spec and patches must render to a config that passes Talos's validator.\n# This " +
		"is not a CEL rule: it renders the configs, unless --no-render is set.\n" +
		"# Without --age-identity, encrypted patches are left out, and spec.id is not compared with the bundle.\n"},
	{RuleSecret, "# No file may contain an unencrypted secret: a secrets bundle, a machine config with keys, S3 " +
		"credentials, an age\n# identity, a talosconfig or kubeconfig with a key, or any private key.\n# " +
		"This is not a CEL rule: it searches every file under the path, whatever its name.\n" +
		"# It reads the first 8 MiB, regardless of .ichorignore, but not archives, symlinks or untracked files that Git ignores. Rendering also\n" +
		"# finds the secrets of patches that plans hide: the fields that Talos redacts, and credentials in variables, headers, files and URLs.\n"},
	{RulePolicy, "# Policy rules must compile and have unique names.\n# This is not a CEL rule: it is checked when " +
		"policies are loaded. See docs/fields.md#policy.\n"},
	{RuleOperationTimes, "# A new operation must not be expired, be created in the future, or exceed the maximum " +
		"lifetime.\n# This is not a CEL rule: it uses the current time.\n"},
	{RuleSignature, "# A new or changed operation must be signed by an allowed signer.\n# This is not a CEL rule: it " +
		"uses --allowed-signers and --revoked-signers.\n"},
	{RuleMachineFiles, "# Each machine.files entry has a valid op, and creates files only where Talos allows it. " +
		"Otherwise the boot fails.\n# This is not a CEL rule: it checks the rendered configs.\n" +
		"# Files may be created under /var, directly in /etc/kubernetes/manifests, and at /etc/cri/conf.d/20-customization.part. Whether the\n" +
		"# target of append or overwrite exists is not checked. A repeated path is a warning if one of its entries has no effect.\n"},
	{RuleNodeRestriction, "# No patch gives a worker taints, or labels that the NodeRestriction admission plugin " +
		"forbids.\n# This is not a CEL rule: it checks the rendered configs.\n"},
	{RuleVolumeEncryption, "# The encryption provider of STATE and EPHEMERAL does not change on an approved " +
		"machine.\n# This is not a CEL rule: it compares the rendered configs with those of the base.\n" +
		"# Reinstall one machine at a time, with the setting in its own patches. For a machine that is wiped or was never installed, set a new\n" +
		"# spec.approvalDecision.at in the same change. The agent accepts the commit, but does not send the config.\n"},
	{RuleInstallDisk, "# No patch selects another install disk than spec.install.\n# This is not a CEL rule: it checks the rendered configs.\n" +
		"# It is a warning if the machine may be installed already, or if the base has the same conflict. The agent accepts the commit, but does\n" +
		"# not install the machine.\n"},
	{ruleDeadField, "# No patch overrides a field of a cluster or machine on every machine that the field applies to.\n# This is not a CEL rule: it checks the rendered configs.\n" +
		"# A patch may repeat the field's value, or override a cluster's field on some machines. An encrypted patch may override spec.endpoint.\n"},
	{ruleUnmatchedDeletion, "# Each '$patch: delete' for a document matches on a machine of the cluster, unless no machine has a document of that kind.\n" +
		"# This is not a CEL rule: it checks the rendered configs.\n"},
	{ruleMisplacedAnnotation, "# Ichor's annotations are not written as labels, with another domain, or on a kind that does not have them.\n"},
	{ruleUnreadFile, "# No YAML file is behind a symlink, and each encrypted patch is listed, unless .ichorignore excludes it.\n" +
		"# Any .age file in a directory named patches counts as a patch. So does one in a cluster's directory, unless it is named like\n" +
		"# credentials (secrets, s3, credentials, talosconfig, kubeconfig), a snapshot, an archive or a key.\n"},
	{ruleFileFormat, "# No encoding, invisible character, repeated key or YAML tag changes the meaning of a document or patch.\n" +
		"# Machines keep what was read until you correct it.\n"},
	{ruleImpossible, "# No condition in a patch or policy compares with an unknown role or a value of another type.\n"},
	{ruleUnquotedValue, "# No string in an inline patch or disk selector is changed by being read as a number or " +
		"boolean.\n# This is not a CEL rule: it checks the patches.\n" +
		"# Examples are 007, 1.10 and True. Patch files are not affected. Machines keep the value that YAML read until you add quotes.\n"},
	{ruleUnfilledVariable, "# No patch contains a variable or template that another tool was meant to fill in.\n# " +
		"This is not a CEL rule: it checks the patches.\n" +
		"# It finds ${NAME}, {{ .Name }}, $$patch, SOPS values, $NAME as a whole value, and vault references. File contents, inline manifests,\n" +
		"# static pods, containers and udev rules are reported only if they are one vault reference. To keep such text, put it in a patch file and\n" +
		"# end its line with '# ichor:literal'.\n"},
	{ruleDocumentVersion, "# Each document kind and field in a patch exists in the machine's Talos version.\n# This is not a " +
		"CEL rule: it checks the patches.\n"},
	{ruleTalosWarning, "# Talos's validator has no warning.\n# This is not a CEL rule: it checks the rendered configs.\n"},
	{ruleEndpointPort, "# An endpoint at a control plane's address or virtual IP has the API server's port.\n# This " +
		"is not a CEL rule: it checks the rendered configs.\n"},
	{ruleSingleEndpoint, "# With several control planes, the cluster's endpoint is not the address of one of them.\n" +
		"# This is not a CEL rule: it checks the rendered configs.\n"},
	{ruleAddressFamily, "# A service network has the address family of each machine's endpoint, unless a patch selects the kubelet's address.\n" +
		"# This is not a CEL rule: it checks the rendered configs.\n"},
	{ruleNetworkSize, "# The pod and service networks have sizes that Talos accepts from contract v1.14 on.\n" +
		"# This is not a CEL rule: it checks the rendered configs.\n" +
		"# Each Node gets a /24 or a /64 of the pod network, unless a patch sets another size.\n"},
	{RuleFirewall, "# A machine's ingress firewall admits the other machines to etcd, trustd, the API server, the kubelet, Flannel, KubeSpan and the Talos API.\n" +
		"# It admits its own pods to the API server, and to host DNS and the Talos API if they use those.\n" +
		"# This is not a CEL rule: it checks the rendered configs.\n" +
		"# It is an error if they prove that a change from the base closes a needed port, unless ichor.maesh.dev/allow-change lists lost-path.\n"},
	{ruleEtcdJoin, "# Without discovery, etcd listens on the Node's address, where new members look for it.\n# This is not a CEL rule: it checks the rendered configs.\n"},
	{ruleComponentImage, "# The installer and each enabled Kubernetes component have an image.\n# This is not a CEL rule: it checks the rendered configs.\n" +
		"# Without an image, a component runs Talos's default version, so the agent sends such a config only to machines that already lack the image.\n" +
		"# If a component other than kube-proxy already runs another minor version, first set its image to that version in a patch.\n"},
	{ruleRemoval, "# No patch sets a flag, feature gate or admission plugin that the Kubernetes version has removed.\n# This is " +
		"not a CEL rule: it checks the rendered configs.\n" +
		"# It reads extraArgs, and featureGates of the kubelet and kube-proxy, and also reports a locked gate with the other value. It knows\n" +
		"# Kubernetes 1.29 to 1.38, and warns for other versions. It does not find misspelled names, or those of a later version.\n"},
	{ruleReservedFlag, "# No extraArgs has a flag that the machine's Talos version sets itself.\n# This is not a CEL rule: it checks the rendered configs.\n" +
		"# It covers etcd, the kubelet, kube-proxy and the control plane's pods. Talos stores such a config, but does not start the component.\n"},
	{ruleComponentSettings, "# containerd's settings are valid TOML, and the kubelet's have known names and types.\n" +
		"# No key of extraArgs starts with a dash. After all patches, no PodSecurity exemption, authorizer, scheduler profile or extra volume is repeated.\n" +
		"# This is not a CEL rule: it checks the rendered configs.\n" +
		"# It knows the kubelet settings of Kubernetes 1.37, so it accepts one that an older version lacks. It does not check containerd's names.\n"},
	{ruleExtensionConfig, "# Each official extension that waits for an ExtensionServiceConfig has one.\n# This is not a CEL rule: it checks the rendered configs.\n" +
		"# It reads the file in install.schematic, so it cannot check a schematic that is only an ID in install.image.\n"},
	{ruleInstaller, "# The installer names a known platform, and each schematic reaches a machine.\n" +
		"# This is not a CEL rule: it checks the rendered configs.\n" +
		"# It reports a machine's image that gets the cluster's schematic, but is not from the cluster's factory.\n" +
		"# With a base, it also reports a lost platform, board overlay, schematic or Secure Boot, kernel arguments that GRUB would ignore,\n" +
		"# and machines whose image overrides a changed schematic. The agent decides by what each machine runs.\n"},
	{ruleIdleDeletion, "# No patch deletes a field that the contract generates in a document instead, or has another $patch than delete.\n# This is not a CEL rule: it checks the patches.\n"},
	{ruleUpgradeOrder, "# A config that changes together with the image can boot with that image.\n" +
		"# This is not a CEL rule: it compares the rendered configs with those of the base.\n" +
		"# Otherwise the message says how to split the commit. It is an error if the new Talos refuses a flag of the old config.\n"},
	{rulePinnedImage, "# No patch holds a Kubernetes component at another version than kubernetesVersion, or names its image without a version.\n# This is " +
		"not a CEL rule: it checks the rendered configs.\n"},
	{ruleIssuer, "# The API servers keep accepting the service account tokens of running pods.\n# This is not a CEL " +
		"rule: it compares the rendered configs with those of the base.\n" +
		"# It has the exceptions of dangerous-change. To allow it, list service-account-issuer in the annotation ichor.maesh.dev/allow-change.\n"},
	{ruleDangerousChange, "# No change harms an installed machine, unless the annotation ichor.maesh.dev/allow-change lists it.\n" +
		"# This is not a CEL rule: it compares the rendered configs with those of the base.\n" +
		"# An error becomes a warning if the change reverts one of the last ten versions of the configs, or if a key may be in a patch that cannot\n" +
		"# be decrypted. The agent accepts the commit, but does not send the config.\n"},
	{ruleContractChange, "# A new spec.contract changes no setting of an installed machine.\n# This is not a CEL " +
		"rule: it compares the rendered configs with those of the base.\n" +
		"# Use 'ichor migrate', or list contract-change in the annotation ichor.maesh.dev/allow-change.\n"},
	{ruleCredentials, "# The credentials of each backup parse.\n# This is not a CEL rule: it decrypts them with " +
		"--age-identity.\n" +
		"# The agent accepts the commit, and reports the problem in the backup's status.\n"},
	{RuleRecipients, "# Each referenced .age file is encrypted for the nearest recipients.txt.\n# This is not a CEL rule: it reads the files' headers.\n" +
		"# They show how many recipients there are, and which SSH keys. Finding a replaced age key needs a base.\n"},
	{RuleGate, "# The expression of each health gate compiles, returns a bool and is within the cost limit.\n# This " +
		"is not a CEL rule: it compiles spec.rollout.gates.\n"},
	{RuleWorkloadAccept, "# A new spec.rollout.workloads.accept names a commit.\n# This is not a CEL rule: it needs a base and the whole history.\n"},
	{ruleWorkloadIgnore, "# Each entry of spec.rollout.workloads.ignore has a form that can match: one name or pattern, without a kind or a final slash.\n" +
		"# Whether the workload exists is not checked.\n"},
	{ruleInitialManifests, "# Each file in spec.initialManifests holds Kubernetes objects, none twice, and no secret in plaintext.\n" +
		"# This is not a CEL rule: it reads the files, and decrypts them with --age-identity.\n"},
	{RuleBothSides, "# The branch and its base must not make conflicting changes to the same object.\n# This is not " +
		"a CEL rule: it is checked when the change is merged onto the base.\n"},
}

// Explain returns the source of a built-in rule from rules.yaml, including its comment. A rule that
// covers several kinds has several entries. For a rule not written in CEL, it returns a
// description.
func (e *Engine) Explain(rule string) (string, bool) {
	for _, r := range rulesInWords {
		if r.name == rule {
			return r.text, true
		}
	}
	const entry = "  - name: "
	if !strings.Contains(builtin, "\n"+entry+rule+"\n") {
		return "", false
	}
	var found []string
	lines := strings.Split(builtin, "\n")
	for i := 0; i < len(lines); i++ {
		if lines[i] != entry+rule {
			continue
		}
		first, last := i, i+1
		for first > 0 && strings.HasPrefix(lines[first-1], "  #") {
			first--
		}
		for last < len(lines) && strings.HasPrefix(lines[last], "    ") {
			last++
		}
		for _, line := range lines[first:last] {
			found = append(found, strings.TrimPrefix(line, "  "))
		}
	}
	return strings.Join(found, "\n") + "\n", len(found) > 0
}
