package safety

import "fmt"

// diskWipes requires that a wipe keeps Talos's checks, and that no operation sends two.
func diskWipes(calls []taken) (broken []string) {
	sent := map[string]taken{} // by lock
	for _, c := range calls {
		if c.method != "BlockDeviceWipe" {
			continue
		}
		if skips, _ := c.Request["skipsChecks"].(bool); skips {
			broken = append(broken, fmt.Sprintf("%s skips the checks for devices in use", c))
		}
		if c.intent == nil {
			continue // meant reports it.
		}
		if first, twice := sent[c.intent.lock]; twice {
			broken = append(broken, fmt.Sprintf("a second disk wipe for one operation: %s, after %s", c, first))
		}
		sent[c.intent.lock] = c
	}
	return broken
}
