package render

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/labels"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/noderestriction"
)

// declareNode adds the labels and taints that Talos is permitted to set on the machine's Node.
func (r *renderer) declareNode(d *draft) error {
	worker := r.machine.Spec.Role == schema.RoleWorker
	for key, value := range r.machine.Spec.Labels {
		if worker && !noderestriction.AllowsLabel(key) {
			continue
		}
		setEntry(d.node().labels, key, value)
	}
	taints := map[string]string{}
	for n, taint := range r.machine.Spec.Taints {
		key, value, err := splitTaint(taint)
		if err != nil {
			return at(r.machine.Source, fmt.Sprintf("spec.taints[%d]", n), err)
		}
		if _, twice := taints[key]; twice {
			return at(r.machine.Source, fmt.Sprintf("spec.taints[%d]", n), fmt.Errorf("duplicate taint %q; Talos allows one "+
				"taint per key", key))
		}
		taints[key] = value
	}
	if !worker {
		for key, value := range taints {
			setEntry(d.node().taints, key, value)
		}
		return nil
	}
	// Talos's validator does not see what stays out of the config.
	if err := labels.Validate(r.machine.Spec.Labels); err != nil {
		return at(r.machine.Source, "spec.labels", errors.New(oneSentence(err)))
	}
	if err := labels.ValidateTaints(taints); err != nil {
		return at(r.machine.Source, "spec.taints", errors.New(oneSentence(err)))
	}
	return nil
}

// registerWithTaints makes a worker's kubelet create its Node with the declared taints, so that no
// pod is scheduled before they are set. It skips those that a patch already lists, because
// Kubernetes rejects a Node with duplicate taints.
func (r *renderer) registerWithTaints(d *draft) {
	const setting = "registerWithTaints"
	if r.machine.Spec.Role != schema.RoleWorker || len(r.machine.Spec.Taints) == 0 {
		return
	}
	extra := d.kubeletConfig()
	taints, _ := (*extra)[setting].([]any)
	for _, declared := range r.machine.Spec.Taints {
		pair, effect, _ := strings.Cut(declared, ":")
		key, value, _ := strings.Cut(pair, "=")
		if !slices.ContainsFunc(taints, func(entry any) bool {
			taint, _ := entry.(map[string]any)
			return taint["key"] == key && taint["effect"] == effect
		}) {
			taints = append(taints, map[string]any{"key": key, "value": value, "effect": effect})
		}
	}
	setEntry(extra, setting, any(taints))
}

// splitTaint takes key=value:Effect or key:Effect apart into the form of machine.nodeTaints.
func splitTaint(taint string) (key, value string, err error) {
	head, effect, ok := strings.Cut(taint, ":")
	if !ok || head == "" || effect == "" {
		return "", "", fmt.Errorf("%q is not a valid taint; use the form key=value:NoSchedule", taint)
	}
	key, value, _ = strings.Cut(head, "=")
	return key, value + ":" + effect, nil
}
