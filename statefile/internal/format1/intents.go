package format1

import (
	"cmp"
	"regexp"
	"strings"
)

// earlyFailure matches the installer's errors that precede its boot loader step.
var earlyFailure = regexp.MustCompile(`^the installer exited with code \d+: (Error: )?(error loading machine configuration|machine configuration is invalid|` +
	`pre-flight checks failed|failed to (detect bootloader|get bootloader partitions|get blockdevice data|perform disk operations)):`)

// convertIntent names the owner of a flight's intent, and keeps the facts that its outcome depends on.
func convertIntent(flight object) {
	intent := flight.child("intent")
	if intent == nil {
		return
	}
	intent["owner"] = ownerOf(intent)
	intent.set("withdrawn", strings.HasPrefix(intent.text("message"), "not sent: "))
	intent.set("failedEarly", earlyFailure.MatchString(intent.text("message")))

	old, facts := intent.child("facts"), object{}
	facts.set("service", old["service"])
	facts.set("started", old["started"])
	facts.set("virtualIP", old["vip"])
	facts.set("image", old["image"])
	facts.set("caStage", old["stage"])
	facts.set("objectUID", cmp.Or(old.text("node"), old.text("daemonset")))
	facts.set("devices", split(old.text("devices"), ","))
	facts.set("powersOff", old.text("then") == "powers off")
	facts.set("stopsAgent", old.text("last") != "")
	if intent.text("action") == "set-image" {
		facts.set("component", cmp.Or(old.text("component"), flight.child("component").text("component")))
	}
	intent.set("facts", facts)
}

// ownerOf returns "" for a call that no release makes.
func ownerOf(intent object) string {
	action, facts := intent.text("action"), intent.child("facts")
	switch {
	case facts.text("image") != "":
		return "upgrade"
	case intent.text("operation") != "" && action != "bootstrap":
		return "operation"
	case action == "reboot" && intent.text("digest") != "":
		return "rollout"
	case action == "config-stage" && facts.text("unstage") != "":
		return "unstage"
	case action == "restart-service" && facts.text("hung") != "":
		return "hungKubelet"
	}
	return ownerOfAction[action]
}

var ownerOfAction = map[string]string{
	"first-config":       "firstConfig",
	"bootstrap":          "bootstrap",
	"remove-member":      "join",
	"reset-ephemeral":    "join",
	"reboot":             "join",
	"config-try":         "rollout",
	"config-confirm":     "rollout",
	"config-stage":       "rollout",
	"delete-kube-proxy":  "kubeProxy",
	"defragment":         "defragment",
	"forfeit-leadership": "defragment",
	"restart-service":    "virtualIP",
}
