package render

import (
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	coreconfig "github.com/siderolabs/talos/pkg/machinery/config/config"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/schema"
)

// uniqueList is a list in which a Kubernetes component refuses a repeated entry. Patches append to
// lists, so valid patches can merge into an invalid config.
type uniqueList struct {
	component Component
	name      string
	// paths are the ends of an entry's path in a patch, which starts with the document's kind.
	paths   []string
	entries []string
}

// uniqueLists returns those of a control plane.
func uniqueLists(provider config.Provider) (lists []uniqueList) {
	addVolumes := func(component Component, section string, volumes []coreconfig.VolumeMount) {
		paths := []string{section + ".extraVolumes.mountPath"}
		lists = append(lists, uniqueList{component, "extraVolumes", paths, xslices.Map(volumes, coreconfig.VolumeMount.MountPath)})
	}
	if server := provider.K8sAPIServerConfig(); server != nil {
		addVolumes(APIServer, "apiServer", server.ExtraVolumes())
		lists = append(lists, exemptionLists(provider)...)
		if readsAuthorizers(server) {
			lists = append(lists, authorizerLists(provider)...)
		}
	}
	if manager := provider.K8sControllerManagerConfig(); manager != nil && manager.Enabled() {
		addVolumes(ControllerManager, "controllerManager", manager.ExtraVolumes())
	}
	if scheduler := provider.K8sSchedulerConfig(); scheduler != nil && scheduler.Enabled() {
		addVolumes(Scheduler, "scheduler", scheduler.ExtraVolumes())
		var names []string
		for _, profile := range itemsOf[map[string]any](scheduler.Config()["profiles"]) {
			if name, named := profile["schedulerName"].(string); named {
				names = append(names, name)
			}
		}
		lists = append(lists, uniqueList{Scheduler, "profiles", []string{"profiles.schedulerName"}, names})
	}
	return lists
}

func exemptionLists(provider config.Provider) (lists []uniqueList) {
	for _, plugin := range provider.K8sAdmissionControlPluginConfigs() {
		if plugin.Name() != "PodSecurity" {
			continue
		}
		exemptions, _ := plugin.Configuration()["exemptions"].(map[string]any)
		for _, key := range []string{"namespaces", "runtimeClasses", "usernames"} {
			lists = append(lists, uniqueList{APIServer, "PodSecurity's exemptions." + key, []string{"exemptions." + key}, itemsOf[string](exemptions[key])})
		}
	}
	return lists
}

// readsAuthorizers reports whether no flag replaces the config's authorizers.
func readsAuthorizers(server coreconfig.K8sAPIServerConfig) bool {
	for flag := range server.ExtraArgs() {
		if strings.HasPrefix(flag, "authorization-") {
			return false
		}
	}
	return true
}

func authorizerLists(provider config.Provider) []uniqueList {
	var names, types []string
	for _, authorizer := range provider.K8sAuthorizerConfigs() {
		names = append(names, authorizer.Name())
		if authorizer.Type() != "Webhook" {
			types = append(types, authorizer.Type())
		}
	}
	return []uniqueList{
		{APIServer, "the authorizers", []string{"authorizationConfig.name"}, names},
		{APIServer, "the authorizers", []string{"authorizationConfig.type", "KubeAuthorizerConfig.type"}, types},
	}
}

// itemsOf returns the items of an unstructured list that have type T.
func itemsOf[T any](list any) (items []T) {
	all, _ := list.([]any)
	for _, item := range all {
		if typed, ok := item.(T); ok {
			items = append(items, typed)
		}
	}
	return items
}

// repeatedEntries reports the entries that the merged config must not have twice.
func (r *renderer) repeatedEntries(provider config.Provider) (found []*Error) {
	if r.machine.Spec.Role != schema.RoleControlPlane {
		return nil
	}
	for _, list := range uniqueLists(provider) {
		count := map[string]int{}
		for _, entry := range list.entries {
			count[entry]++
			if count[entry] == 2 && len(found) < maxLint {
				found = append(found, &Error{Position: r.lastEntry(list, entry), Message: fmt.Sprintf(
					"%s does not start with %.80q twice in %s; remove this entry, because a patch adds to the defaults and to earlier patches",
					list.component, r.hidden.value(entry), list.name)})
			}
		}
	}
	return found
}

// lastEntry returns the last position at which the patches have an entry of a list.
func (r *renderer) lastEntry(list uniqueList, entry string) schema.Position {
	for _, patch := range slices.Backward(r.applied) {
		var last *yaml.Node
		for _, document := range patch.nodes {
			eachScalar(document, []string{kindOf(content(document))}, func(keys []string, value *yaml.Node) {
				endsIn := func(path string) bool { return strings.HasSuffix(strings.Join(keys, "."), path) }
				if value.Value == entry && slices.ContainsFunc(list.paths, endsIn) {
					last = value
				}
			})
		}
		if last != nil {
			return patch.exactPosition(spotOf(last))
		}
	}
	return positionOf(r.cluster.Source, "spec.patches")
}
