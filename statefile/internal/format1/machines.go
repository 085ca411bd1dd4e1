package format1

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// condition returns a machine's condition of a type, or nil.
func condition(machine object, kind string) object {
	for _, c := range machine.children("conditions") {
		if c.text("type") == kind {
			return c
		}
	}
	return nil
}

func convertMachine(machine object) {
	// No release clears this condition any more, and the status would show it as a fault.
	machine.set("conditions", slices.DeleteFunc(machine.list("conditions"), func(c any) bool {
		return asObject(c).text("type") == "StorageUngated"
	}))
	machine.child("paths").toList("working", " ")
	kernel := machine.child("kernel")
	hashModules(kernel.list("failed"))
	hashModules(kernel.list("loaded"))
	machine.set("removalDated", machine["removalCreated"] != nil)
}

// hashModules replaces the plain names of kernel modules, which may come from an encrypted patch.
func hashModules(settings []any) {
	for n, setting := range settings {
		name, _ := setting.(string)
		if strings.HasPrefix(name, "module ") && !strings.HasPrefix(name, "module #") {
			settings[n] = fmt.Sprintf("module #%.8x", sha256.Sum256([]byte(name)))
		}
	}
}

// Earlier releases held reboots back for these reasons, and said so only in their messages.
var (
	waitedForMember    = regexp.MustCompile(`etcd is (healthy, but|not healthy:) \S+ is (not a member|a learner)`)
	waitedForBootEntry = regexp.MustCompile(`, and (press d\b|start Talos)`)
	waitedForFreeze    = regexp.MustCompile(`(end of a|after the) freeze`)
)

// convertWaits keeps those reboots on hold, because installing a newer Ichor must reboot no machine.
func convertWaits(state object) {
	upgradeWaits := waitedForMember.MatchString(state.child("ready").text("message"))
	for _, machine := range state.children("machines") {
		message := machine.child("ready").text("message")
		held := machine.takeText("leftWaiting")
		switch {
		case waitedForBootEntry.MatchString(condition(machine, "BootEntryUnknown").text("message")):
			held = "bootEntry"
		case waitedForMember.MatchString(message), upgradeWaits && machine["upgrade"] != nil:
			held = "member"
		case held == "" && state["freeze"] == nil && machine.text("withheld") != "" && waitedForFreeze.MatchString(message):
			held = "freeze"
		}
		machine.set("rebootHold", held)
	}
}
