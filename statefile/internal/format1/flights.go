package format1

import "slices"

// recordKeys are the fields of a flight. Each of its records names the machine.
var recordKeys = []string{"intent", "rollout", "rollback", "node", "component"}

// convertFlights moves the work on a machine that is changed alone to the flights, where only waves were.
func convertFlights(state object) {
	for _, flight := range state.children("flights") {
		flight.child("intent").set("inWave", true)
	}
	upgrade := state.child("upgrade")
	addToFlight(state, "rollout", state.take("rollout"))
	addToFlight(state, "rollback", state.take("rollback"))
	addToFlight(state, "node", upgrade.take("node"))
	addToFlight(state, "component", upgrade.take("component"))
	addToFlight(state, "intent", state.take("intent"))
}

func addToFlight(state object, key string, record any) {
	if record == nil {
		return
	}
	if flight := flightOf(state, asObject(record).text("machine")); flight != nil {
		flight.set(key, record)
		return
	}
	state.set("flights", slices.Insert(state.list("flights"), 0, any(object{key: record})))
}

// flightOf returns the flight of a machine, or nil.
func flightOf(state object, name string) object {
	for _, flight := range state.children("flights") {
		if slices.ContainsFunc(recordKeys, func(key string) bool { return flight[key] != nil && flight.child(key).text("machine") == name }) {
			return flight
		}
	}
	return nil
}
