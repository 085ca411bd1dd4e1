package soak

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
)

// The releases' fixtures have few kinds of state. So that the migration meets all the others, a history stores its
// states in format 1 before some of its processes start. This file shares no code with the migration.

// storeInFormat1 rewrites each state, unless a process is running. The caller holds the world's lock.
func (w *World) storeInFormat1() {
	for _, p := range w.monitor.processes {
		if !p.isDead() {
			return
		}
	}
	for _, c := range w.clusters {
		if err := w.storeClusterInFormat1(c); err != nil {
			w.monitor.violate(ruleState, "the state of %s in format 1: %v", c.Name, err)
		}
	}
}

func (w *World) storeClusterInFormat1(c *cluster) error {
	before, key := w.stateOf(c.Name), c.Name+"/state.json"
	if before == nil || isFormat1(c.stateData) {
		return nil
	}
	record, err := statefile.DecodeRecord(c.keys.Sealer, key, c.stateData)
	if err != nil {
		return err
	}
	content, err := toFormat1(before)
	if err != nil {
		return err
	}
	data, err := statefile.EncodeRecord(c.keys.Sealer, key, record.Generation, record.Nonce, content)
	if err != nil {
		return err
	}
	w.store.Tamper(key, data)
	if want, got := factsOf(before), factsOf(w.stateOf(c.Name)); want != got {
		return fmt.Errorf("the migration changes it\nfrom %s\n  to %s", want, got)
	}
	return nil
}

func isFormat1(data []byte) bool { return bytes.Contains(data, []byte(`"schemaVersion":1`)) }

// readFormat1 reads a state through the migration.
func (w *World) readFormat1(c *cluster) (*clusterstate.State, error) {
	reader, err := statefile.OpenCluster(w.store, statefile.Options{Name: c.Name, Sealer: c.keys.Sealer})
	if err != nil {
		return nil, err
	}
	return reader.Peek(context.Background())
}

// factsOf leaves out what format 1 did not keep: the remedies of some messages, and the order of unrelated flights.
func factsOf(s *clusterstate.State) string {
	if s == nil {
		return "nothing"
	}
	s = s.Clone()
	slices.SortFunc(s.Flights, func(a, b clusterstate.Flight) int { return strings.Compare(a.Machine(), b.Machine()) })
	s.RewriteMessages(func(diag.Message) diag.Message { return diag.New("message") })
	data, _ := json.Marshal(s)
	return string(data)
}

// jsonObject is a JSON object. A nil one ignores changes.
type jsonObject map[string]any

func (o jsonObject) at(key string) jsonObject {
	child, _ := o[key].(map[string]any)
	return child
}

// each returns the objects in a list or a map.
func (o jsonObject) each(key string) (objects []jsonObject) {
	values, _ := o[key].([]any)
	for _, value := range o.at(key) {
		values = append(values, value)
	}
	for _, value := range values {
		child, _ := value.(map[string]any)
		objects = append(objects, child)
	}
	return objects
}

func (o jsonObject) remove(keys string) {
	for key := range strings.FieldsSeq(keys) {
		delete(o, key)
	}
}

func (o jsonObject) move(from string, to jsonObject, key string) {
	if value, found := o[from]; found {
		delete(o, from)
		to[key] = value
	}
}

// join turns a list into a string. The fields of an object in it are joined with inner.
func (o jsonObject) join(key, separator, inner string, fields ...string) {
	list, found := o[key].([]any)
	if !found {
		return
	}
	var texts []string
	for _, element := range list {
		if pair, is := element.(map[string]any); is {
			element = fmt.Sprint(pair[fields[0]], inner, pair[fields[1]])
		}
		texts = append(texts, fmt.Sprint(element))
	}
	o[key] = strings.Join(texts, separator)
}

// split turns a message with remedies into a text and a diagnosis. Without a key for that, the remedies are lost.
func (o jsonObject) split(key, diagnosis string) {
	message := o.at(key)
	if message == nil {
		return
	}
	o[key] = message["cause"]
	if diagnosis != "" {
		o[key], o[diagnosis] = fmt.Sprint(message["cause"], "; its remedies"), message
	}
}

func toFormat1(s *clusterstate.State) ([]byte, error) {
	data, err := json.Marshal(s)
	if err != nil {
		return nil, err
	}
	var state jsonObject
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	if err := decoder.Decode(&state); err != nil {
		return nil, err
	}
	state["schemaVersion"], state["audit"] = 1, s.Audit
	state.remove("standing")
	state.at("ready").split("message", "diagnosis")
	state.at("rotation").split("failure", "")
	state.at("bootstrap").at("wait").split("refusal", "")
	state.at("bootstrap").at("wait").split("failure", "")
	refusalToFormat1(state.at("revision").at("refused"))
	upgradeToFormat1(state.at("upgrade"))
	flightsToFormat1(state, s)
	trialToFormat1(state.at("trial"))
	for _, machine := range state.each("machines") {
		machineToFormat1(machine)
	}
	for _, op := range state.each("operations") {
		operationToFormat1(op)
	}
	for _, backup := range state.each("backups") {
		backup.remove("seesRestore")
		backup.at("request").remove("preUpgrade stored")
		backup.at("request").join("survivors", ",", "")
	}
	return json.Marshal(state)
}

func refusalToFormat1(refused jsonObject) {
	refused.remove("rewound")
	if findings, _ := refused["findings"].([]any); len(findings) == 1 {
		refused["finding"] = findings[0]
		refused.split("finding", "diagnosis")
		findings[0] = refused["finding"]
		refused.remove("finding")
	}
}

func upgradeToFormat1(upgrade jsonObject) {
	upgrade.at("ready").move("reason", upgrade, "reason")
	upgrade.remove("ready active snapshotOccasion")
	upgrade.join("skippedSoaks", ",", " ", "stage", "version")
}

func machineToFormat1(machine jsonObject) {
	machine.remove("standing downSince drifted behindGit bootEntryInDoubt workloadsWarned refusal installFailure")
	machine.remove("memberRemoved excluded excludedAt removalDated")
	machine.move("rebootHold", machine, "leftWaiting")
	machine.at("paths").join("working", " ", "")
	machine.at("failedDrain").split("cause", "diagnosis")
	for _, condition := range append(machine.each("conditions"), machine.at("ready")) {
		condition.remove("subject")
		condition.split("message", "diagnosis")
	}
}

func operationToFormat1(op jsonObject) {
	op.split("message", "diagnosis")
	op.split("failure", "failureDiagnosis")
	op.move("failure", op, "failureReason")
	boots := op.at("queuedBoots")
	for name := range boots {
		id, _ := boots.at(name)["bootID"].(string)
		if boots.at(name)["restarted"] == true {
			id = "restart:" + id
		}
		boots[name] = id
	}
}

func trialToFormat1(trial jsonObject) {
	for _, owner := range append(trial.each("machines"), trial.each("findings")...) {
		owner.join("edits", " ", ":", "setting", "value")
		for _, part := range owner.each("parts") {
			part.join("lines", " ", "")
		}
	}
	var surveyed []any
	for _, sent := range trial.each("sent") {
		if sent["awaitsManifests"] == true {
			awaiting := map[string]any{"manifests": []string{""}}
			maps.Copy(awaiting, sent.at("awaiting"))
			sent["awaiting"] = awaiting
		}
		sent.remove("awaitsManifests")
		if sent["unsurveyed"] != true {
			surveyed = append(surveyed, sent)
		}
	}
	if trial != nil {
		trial["sent"] = surveyed
	}
}

// flightsToFormat1 leaves only the wave in the flights.
func flightsToFormat1(state jsonObject, s *clusterstate.State) {
	var wave []any
	for n, flight := range state.each("flights") {
		f := s.Flights[n]
		recordsToFormat1(flight, f, s.Machines[f.Machine()])
		if f.Intent != nil && !f.Intent.InWave {
			flight.move("intent", state, "intent")
		}
		if slices.Contains(s.Wave(), f) {
			wave = append(wave, flight)
			continue
		}
		flight.move("rollout", state, "rollout")
		flight.move("rollback", state, "rollback")
		flight.move("node", state.at("upgrade"), "node")
		flight.move("component", state.at("upgrade"), "component")
	}
	state["flights"] = wave
}

func recordsToFormat1(flight jsonObject, f clusterstate.Flight, machine *clusterstate.MachineState) {
	if f.Intent != nil {
		intent := flight.at("intent")
		intent.remove("owner inWave withdrawn failedEarly")
		intent.split("message", "")
		intent["facts"] = factsInFormat1(f.Intent)
	}
	rollout := flight.at("rollout")
	if f.Rollout != nil && f.Rollout.DrainFailed {
		rollout["drainSettings"] = "earlier settings"
		if machine.FailedDrain != nil {
			rollout["drainSettings"] = machine.FailedDrain.Settings
		}
	}
	rollout.remove("drainFailed lockedOut")
	rollout.join("failing", ",", "")
	rollout.join("passed", ",", "")
	flight.at("node").move("failure", flight.at("node"), "reason")
	if step := flight.at("component"); step != nil {
		stepToFormat1(step, f.Component.Images)
	}
	for _, key := range []string{"rollout", "node", "component"} {
		flight.at(key).split("stopped", "diagnosis")
	}
}

func stepToFormat1(step jsonObject, images []clusterstate.ImageChange) {
	prefixes := map[string]string{"kube-controller-manager": "controllerManager", "kube-scheduler": "scheduler", "kube-proxy": "proxy", "kubelet": "kubelet"}
	step.remove("images")
	step["component"], step["from"], step["to"] = images[0].Component, images[0].From, images[0].To
	for _, image := range images[1:] {
		step[prefixes[image.Component]+"From"], step[prefixes[image.Component]+"To"] = image.From, image.To
	}
}

func factsInFormat1(i *clusterstate.Intent) map[string]string {
	f := i.Facts
	facts := map[string]string{"service": f.Service, "started": f.Started, "vip": f.VirtualIP, "image": f.Image, "component": f.Component,
		"stage": f.CAStage, "devices": strings.Join(f.Devices, ",")}
	if i.Action == "delete-node" {
		facts["node"] = f.ObjectUID
	} else {
		facts["daemonset"] = f.ObjectUID
	}
	for key, isSet := range map[string]bool{"last": f.StopsAgent, "hung": i.Owner == clusterstate.OwnerHungKubelet, "unstage": i.Owner == clusterstate.OwnerUnstage} {
		if isSet {
			facts[key] = "yes"
		}
	}
	if f.PowersOff {
		facts["then"] = "powers off"
	}
	maps.DeleteFunc(facts, func(_, value string) bool { return value == "" })
	return facts
}
