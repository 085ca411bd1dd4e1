package render

import (
	"regexp"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/validation"
	"golang.org/x/mod/semver"
)

// laterRule is a complaint of the machinery's validator about a setting that older versions accept.
type laterRule struct {
	since string
	// setting names what is refused. Unlike the complaint, it quotes no value.
	setting   string
	complaint *regexp.Regexp
}

var laterRules = []laterRule{
	{"v1.14.3", "an invalid PTP device", regexp.MustCompile(`PTP devices? (path|should)`)},
	{"v1.14.8", "an EtcFileConfig with an unclean path", regexp.MustCompile(`user etc file "[^./][^"]*(//|/\.\.?/|/\.?")[^ ]* must be a local path`)},
	{"v1.15.0", "an invalid mountPath of ExtensionServiceConfig", regexp.MustCompile(`extension mount path ".*" is (invalid|duplicated|under)`)},
	{"v1.15.0", "an invalid name of ExtensionServiceConfig", regexp.MustCompile(`^ExtensionServiceConfig.*: name ".*" is invalid`)},
	{"v1.15.0", "an invalid name of KubeAuthorizerConfig", regexp.MustCompile(`authorizer name is invalid`)},
	{"v1.15.0", "a KubeAuthorizerConfig without a kubeconfig", regexp.MustCompile(`authorizer kubeconfig is required|type KubeConfigFile is not supported`)},
	{"v1.15.0", "a token webhook flag in KubeAPIServerConfig", regexp.MustCompile(`use KubeAuthenticationWebhookConfig`)},
	{"v1.15.0", "an invalid holdTime of BGPInstanceConfig", regexp.MustCompile(`holdTime must be whole seconds`)},
	{"v1.15.0", "a kubelet reservation on a cgroup of Talos", regexp.MustCompile(`kubelet enforces the ".*" reservation`)},
	{"v1.15.0", "a repeated dependency of ContainerConfig", regexp.MustCompile(`dependsOn.containers lists ".*" more than once`)},
	{"v1.15.0", "an invalid volume mount of ContainerConfig", regexp.MustCompile(`mounts\[\d+\]: (no UserVolumeConfig|volume ".*" is configured read-only)`)},
}

// laterWarning matches the warnings that describe only Talos 1.15 and later.
var laterWarning = regexp.MustCompile(`seccompProfiles is deprecated|dependsOn is deprecated|has host bits set|` +
	`only one of them is going to be installed|, it will (be ignored|not be written)`)

// hasVersion counts a prerelease as its release.
func hasVersion(version, since string) bool {
	version, _, _ = strings.Cut(version, "-")
	return semver.Compare(version, since) >= 0
}

// withoutLaterRules removes the problems and warnings that a Talos version does not have.
func withoutLaterRules(version string, problems, warnings []string) ([]string, []string) {
	for _, rule := range laterRules {
		if !hasVersion(version, rule.since) {
			problems = slices.DeleteFunc(problems, rule.complaint.MatchString)
		}
	}
	if !hasVersion(version, "v1.15.0") {
		warnings = slices.DeleteFunc(warnings, laterWarning.MatchString)
	}
	return problems, warnings
}

// NewlyInvalid names the settings of a config that one Talos version accepts and another refuses.
func NewlyInvalid(provider config.Provider, from, to string) (settings []string) {
	crossed := slices.DeleteFunc(slices.Clone(laterRules), func(rule laterRule) bool {
		return hasVersion(from, rule.since) || !hasVersion(to, rule.since)
	})
	if provider == nil || len(crossed) == 0 {
		return nil
	}
	mode, _ := platformMode("") // The default platform is valid.
	_, err := provider.ValidateAsClient(mode, validation.WithLocal())
	if err == nil {
		return nil
	}
	problems := sentences(err)
	for _, rule := range crossed {
		if slices.ContainsFunc(problems, rule.complaint.MatchString) {
			settings = append(settings, rule.setting)
		}
	}
	return settings
}
