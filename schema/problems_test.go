package schema

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// refusal is a document that is refused. want is what the problem says, with line and column. structural is true where
// the JSON Schema must refuse the document too.
type refusal struct {
	name, document, want string
	structural           bool
}

func refusals() []refusal {
	cluster := func(old, with string) string { return edited(clusterYAML, old, with) }
	machine := func(old, with string) string { return edited(machineYAML, old, with) }
	window := func(zone string) string {
		return clusterYAML + "  rollout: {windows: [{schedule: '0 2 * * *', duration: 1h, timezone: " + zone + "}]}\n"
	}
	freezes := func(n int, to string) string {
		return clusterYAML + "  rollout: {freezes: [" + strings.Repeat("{from: 2027-01-01T00:00:00Z, to: "+to+"}, ", n) + "]}\n"
	}
	backup := func(old, with string) string { return edited(backupYAML, old, with) }
	operation := func(old, with string) string { return edited(operationYAML, old, with) }
	policy := func(old, with string) string { return edited(policyYAML, old, with) }
	const structural = true
	return []refusal{
		// Names of fields.
		{"a misspelt field is named with the one that was meant", cluster("talosVersion:", "talosVerison:"),
			`8:3: spec has no field "talosVerison"; did you mean "talosVersion"?`, structural},
		{"a field in the wrong case is unknown", machine("role: c", "Role: c"), `8:3: spec has no field "Role"; did you mean "role"?`, structural},
		{"a field at the wrong depth is sent where it belongs", cluster("  controlPlane:\n    count: 3", "  count: 3\n  controlPlane:\n    count: 3"),
			`10:3: spec has no field "count"; it belongs in spec.controlPlane`, structural},
		{"a field like no other gets the list", machine("metadata:\n", "metadata:\n  zzzzzzzz: 1\n"),
			`4:3: metadata has no field "zzzzzzzz"; its fields are name, labels and annotations`, structural},
		{"an unknown field at the top is unknown", machineYAML + "status: {}\n", `11:1: the document has no field "status"; its fields are apiVersion, kind, metadata and spec`, structural},
		{"a field that is given twice is refused with its first line", machineYAML + "  role: worker\n", `11:3: spec.role is set twice; the first is on line 8`, false},
		{"a label that is given twice is refused", machine("name: cp-1", "name: cp-1\n  labels: {a: x, a: y}"), `5:18: metadata.labels.a is set twice; the first is on line 5`, false},
		{"a key that isn't a text is refused", machine("name: cp-1", "name: cp-1\n  ? [a]\n  : b"), `5:5: a key in metadata must be a string, not a list`, false},
		// Missing fields.
		{"a missing name is named", machine("name: cp-1", "labels: {}"), `3:1: metadata.name is missing; it must be at most 63 lower-case letters`, structural},
		{"a missing spec is named", strings.Split(machineYAML, "spec:")[0], `1:1: spec is missing; indent its fields below it: clusterRef, role, endpoint and uuid`, structural},
		{"an empty spec misses everything", strings.Split(machineYAML, "spec:")[0] + "spec: {}\n", `5:1: spec.clusterRef is missing`, structural},
		{"a null spec says what belongs to it", strings.Split(machineYAML, "spec:")[0] + "spec:\n", `5:1: spec is empty; indent its fields below it: clusterRef, role, endpoint and uuid`, structural},
		{"what belongs below a field stands beside it", machine("clusterRef:\n    name", "clusterRef:\n  name"), `6:3: spec.clusterRef is empty; indent its fields below it: name`, structural},
		{"an empty scalar says what it must be", machine("uuid: 4c4c4544-0039-3510-8052-b4c04f4e3732", "uuid:\n  approved: true"), `10:3: spec.uuid is empty; it must be a UUID`, structural},
		{"an approved machine needs a UUID", machine("uuid: 4c4c4544-0039-3510-8052-b4c04f4e3732", "approved: true"), `5:1: spec.uuid is missing`, structural},
		{"an empty destination", backup("s3:\n      endpoint: https://s3.example.com\n      bucket: backups", "{}"), `8:3: spec.destination has neither s3 nor directory`, structural},
		{"two destinations", backup("s3:", "directory: prod\n    s3:"), `8:3: spec.destination has both s3 and directory`, structural},
		{"an absolute directory", backup("s3:\n      endpoint: https://s3.example.com\n      bucket: backups", "directory: /etc"), `below the agent's --backup-root`, structural},
		{"a directory above the root", backup("s3:\n      endpoint: https://s3.example.com\n      bucket: backups", "directory: a/../../b"), `below the agent's --backup-root`, structural},
		// Types.
		{"a text where a number is due", cluster("count: 3", "count: three"), `11:12: spec.controlPlane.count must be an integer, not a string of 5 characters`, structural},
		{"a fraction where an integer is due", cluster("count: 3", "count: 3.5"), `11:12: spec.controlPlane.count must be an integer, not the number 3.5`, structural},
		{"an octal number is no count", cluster("count: 3", "count: 0o3"), `11:12: spec.controlPlane.count must be an integer, not the number 0o3`, false},
		{"a number where a text is due", cluster("talosVersion: v1.13.6", "talosVersion: 1.13"), `8:17: spec.talosVersion must be a string, not the number 1.13; it must be a full version: vMAJOR.MINOR.PATCH`, structural},
		{"a truth value where a text is due", machine("name: cp-1", "name: true"), `4:9: metadata.name must be a string, not true; put it in quotes`, structural},
		{"yes is a text, not a truth value", machineYAML + "  approved: yes\n", `11:13: spec.approved must be true or false, not a string of 3 characters; write true, without quotes`, false},
		{"a text that is no truth value gets no hint", machineYAML + "  approved: CANARY\n", `11:13: spec.approved must be true or false, not a string of 6 characters`, structural},
		{"a list where a mapping is due", cluster("  secrets:\n    file: secrets.age", "  secrets: [secrets.age]"), `12:12: spec.secrets must be a mapping, not a list; for example, {file: secrets.age}`, structural},
		{"a text where a mapping is due isn't shown, since it may be a secret", cluster("  secrets:\n    file: secrets.age", "  secrets: AGE-SECRET-KEY-1CANARY"),
			`12:12: spec.secrets must be a mapping, not a string of 22 characters; for example, {file: secrets.age}`, structural},
		{"a cluster's name where a mapping is due", machine("clusterRef:\n    name: prod", "clusterRef: prod"), `6:15: spec.clusterRef must be a mapping, not a string of 4 characters; for example, {name: prod}`, structural},
		{"fields with dashes where a mapping is due", cluster("    count: 3", "  - count: 3"), `11:3: spec.controlPlane must be a mapping, not a list; write its fields without dashes`, structural},
		{"a mapping where a list is due", machineYAML + "  taints: {a: b}\n", `11:11: spec.taints must be a list, not a mapping; start each item with a dash`, structural},
		{"a text where a list is due", clusterYAML + "  network: {podSubnets: 10.244.0.0/16}\n", `14:25: spec.network.podSubnets must be a list, not a string of 13 characters; enclose it in brackets`, structural},
		{"a taint as Kubernetes writes it", machineYAML + "  taints: [{key: a, effect: NoSchedule}]\n", `11:12: spec.taints[0] must be a string, not a mapping; it must be key=value:Effect`, structural},
		{"a mapping where a text is due", machine("endpoint: 10.0.0.11", "endpoint: {host: a}"), `9:13: spec.endpoint must be a string, not a mapping; it must be an IP address or DNS name`, structural},
		{"an empty item in a list", machineYAML + "  taints:\n  -\n", `12:4: spec.taints[0] is empty; remove it`, structural},
		{"an annotation that isn't a text", machine("name: cp-1", "name: cp-1\n  annotations: {ichor.maesh.dev/paused: true}"), `5:41: metadata.annotations.ichor.maesh.dev/paused must be a string, not true; put it in quotes`, structural},
		{"a document that is a list", "- a\n", `1:1: the document is a list, not one of Ichor's kinds`, structural},
		{"a tag", machine("name: cp-1", "name: !secret cp-1"), `4:9: metadata.name starts with !, which YAML reads as a tag, and tags are not supported; put the whole value in quotes`, false},
		{"a binary value in a patch", machineYAML + "  patches: [{inline: {a: !!binary aGVsbG8=}}]\n", `11:26: spec.patches[0].inline.a has the YAML tag "!!binary", and tags are not supported; remove it`, false},
		{"a number that no config can hold", machineYAML + "  patches: [{inline: {a: .inf}}]\n", `11:26: spec.patches[0].inline.a is ".inf", which is not a finite number`, false},
		{"a merge key with a text", machineYAML + "  <<: x\n", `11:7: the merge key << in spec must be a mapping or a list of mappings, not a string of 1 character`, false},
		{"a merge key with a list of texts", machineYAML + "  <<: [x]\n", `11:8: the merge key << in spec must be a mapping or a list of mappings, not a string of 1 character`, false},
		// Values.
		{"a name with a capital", machine("name: cp-1", "name: CP-1"), `4:9: metadata.name is "CP-1"; it must be at most 63 lower-case letters, digits and "-"`, structural},
		{"a name of 64 letters", machine("name: cp-1", "name: "+strings.Repeat("a", 64)), `4:9: metadata.name is`, structural},
		{"a name with a terminal escape is shown without it", machine("name: cp-1", `name: "cp\e[31m1"`), `4:9: metadata.name is "cp1"; it must be`, structural},
		{"a role that doesn't exist", machine("role: controlplane", "role: control-plane"), `8:9: spec.role is "control-plane"; it must be controlplane or worker; did you mean "controlplane"?`, structural},
		{"a role in another case", machine("role: controlplane", "role: Worker"), `it must be controlplane or worker; did you mean "worker"?`, structural},
		{"an even number of control planes", cluster("count: 3", "count: 2"), `11:12: spec.controlPlane.count is 2; it must be 1, 3 or 5`, structural},
		{"no control plane", cluster("count: 3", "count: 0"), `11:12: spec.controlPlane.count is 0; it must be 1, 3 or 5`, structural},
		{"a cluster ID that is too short", cluster("id: 1f3a9c0d2b4e6f78", "id: 1f3a"), `6:7: spec.id is "1f3a"; it must be the 16 lower-case hex digits`, structural},
		{"a cluster ID of digits without quotes", cluster("id: 1f3a9c0d2b4e6f78", "id: 1234567890123456"), `6:7: spec.id must be a string, not the number 1234567890123456; put it in quotes`, structural},
		{"an endpoint that isn't a URL", cluster("https://10.0.0.10:6443", "10.0.0.10:6443"), `7:13: spec.endpoint is "10.0.0.10:6443"; it must be an https URL`, structural},
		{"an endpoint with a path", cluster("https://10.0.0.10:6443", "https://10.0.0.10:6443/api"), `it must be an https URL without a path`, structural},
		{"an endpoint with a port that isn't one", cluster("https://10.0.0.10:6443", "https://10.0.0.10:66443"), `its port must be between 1 and 65535`, false},
		{"an endpoint with an empty port", cluster("https://10.0.0.10:6443", "'https://10.0.0.10:'"), `its port is missing after the colon`, false},
		{"an endpoint with a number too great", cluster("https://10.0.0.10:6443", "https://10.0.0.310:6443"), `it is not a valid IP address; IPv4 needs four numbers from 0 to 255`, false},
		{"an endpoint with a broken name", cluster("https://10.0.0.10:6443", "https://a_b.example.com"), `its host is neither an IP address nor a DNS name`, false},
		{"an IPv6 endpoint without brackets", machine("endpoint: 10.0.0.11", "endpoint: fd00::11:50000x"), `an IPv6 address with a port must be in brackets`, false},
		{"an endpoint that is everybody's", machine("endpoint: 10.0.0.11", "endpoint: 0.0.0.0"), `0.0.0.0 is not a unicast address`, false},
		{"a machine's endpoint as a URL", machine("endpoint: 10.0.0.11", "endpoint: https://10.0.0.11"), `9:13: spec.endpoint is "https://10.0.0.11"; it must be an IP address or DNS name`, structural},
		{"a UUID without marks", machine("4c4c4544-0039-3510-8052-b4c04f4e3732", "4c4c454400393510-8052b4c04f4e3732"), `it must be a UUID, such as`, structural},
		{"the UUID of all zeros is refused by name", machine("4c4c4544-0039-3510-8052-b4c04f4e3732", "00000000-0000-0000-0000-000000000000"), `10:9: spec.uuid is "00000000-0000-0000-0000-000000000000"; boards without a UUID report all zeros`, false},
		{"the UUID of all F is refused by name", machine("4c4c4544-0039-3510-8052-b4c04f4e3732", "FFFFFFFF-FFFF-FFFF-FFFF-FFFFFFFFFFFF"), `boards without a UUID report all Fs`, false},
		{"a firmware maker's placeholder is refused by name", machine("4c4c4544-0039-3510-8052-b4c04f4e3732", "03000200-0400-0500-0006-000700080009"), `many boards share this firmware placeholder`, false},
		{"a version without its patch", cluster("v1.36.2", "v1.36"), `it must be a full version: vMAJOR.MINOR.PATCH`, structural},
		{"a contract with a patch", clusterYAML + "  contract: v1.13.6\n", `it must be a Talos major and minor version, such as v1.13`, structural},
		{"an image with a tag", clusterYAML + "  install: {image: \"ghcr.io/siderolabs/installer:v1.13.6\"}\n", `it must be an image without a tag or digest`, structural},
		{"an image with a digest", clusterYAML + "  install: {image: \"ghcr.io/siderolabs/installer@sha256:00\"}\n", `it must be an image without a tag or digest`, structural},
		{"a disk that is no device", clusterYAML + "  install: {disk: sda}\n", `it must be a device path, such as /dev/sda`, structural},
		{"a disk with a detour", clusterYAML + "  install: {disk: /dev/disk/../sda}\n", `it must be a clean path: /dev/sda`, false},
		{"a network that doesn't begin at its first address", clusterYAML + "  network: {podSubnets: [10.244.0.1/16]}\n", `14:26: spec.network.podSubnets[0] is "10.244.0.1/16"; it has host bits set; did you mean 10.244.0.0/16?`, false},
		{"a network without a length", clusterYAML + "  network: {podSubnets: [10.244.0.0]}\n", `it must be a network in CIDR notation, such as 10.244.0.0/16`, structural},
		{"a CNI that Talos doesn't bring", clusterYAML + "  network: {cni: cilium}\n", `it must be flannel or none`, structural},
		{"a share of more than all", clusterYAML + "  rollout: {maxUnavailableWorkers: 101%}\n", `it must be 1 or more, or between 1% and 100%`, structural},
		{"a share of nothing", clusterYAML + "  rollout: {maxUnavailableWorkers: 0}\n", `it must be 1 or more, or between 1% and 100%`, structural},
		{"a duration without a unit", clusterYAML + "  rollout: {drain: {timeout: 10}}\n", `14:30: spec.rollout.drain.timeout is "10"; it must be a duration with a unit`, structural},
		{"a duration of nothing", clusterYAML + "  rollout: {drain: {timeout: 0s}}\n", `it must be greater than zero`, false},
		{"a duration that never ends", clusterYAML + "  rollout: {drain: {timeout: 10000h}}\n", `it must be at most a year`, false},
		{"a short hash to accept", clusterYAML + "  rollout: {workloads: {accept: 7115703f}}\n", `spec.rollout.workloads.accept is "7115703f"; it must be the hash that "ichor status" prints`, structural},
		{"a hash that YAML reads as a number", clusterYAML + "  rollout: {workloads: {accept: 711570397371}}\n", `not the number 711570397371; put it in quotes`, structural},
		{"a settling time without a unit", clusterYAML + "  rollout: {workloads: {settle: 90}}\n", `spec.rollout.workloads.settle is "90"; it must be a duration with a unit`, structural},
		{"a settling time of zero", clusterYAML + "  rollout: {workloads: {settle: 0s}}\n", `it must be greater than zero`, false},
		{"a reboot policy that doesn't exist", clusterYAML + "  rollout: {reboots: auto}\n", `it must be automatic, window or manual`, structural},
		{"an unknown time zone", window("Europe/Berlim"), `14:71: spec.rollout.windows[0].timezone is "Europe/Berlim"; it must be an IANA time zone`, false},
		{"the host's time zone", window("Local"), `it must be an IANA time zone`, false},
		{"a file that only some hosts have", window("posix/CET"), `it must be an IANA time zone`, structural},
		{"an offset for a time zone", window("'+01:00'"), `it must be an IANA time zone`, structural},
		{"a freeze that ends before it starts", freezes(1, "2026-12-31T23:00:00Z"), `14:56: spec.rollout.freezes[0].to is not after from`, false},
		{"a freeze without an offset", freezes(1, "2027-01-04"), `spec.rollout.freezes[0].to is "2027-01-04"; it must be a time with a zone`, structural},
		{"too many freezes", freezes(101, "2027-01-04T00:00:00Z"), `spec.rollout.freezes has 101 entries, and the limit is 100`, false},
		{"a schedule of six fields", backup("destination:", "schedule: \"0 0 * * * *\"\n  destination:"), `it must be five cron fields in UTC`, structural},
		{"a schedule by name", backup("destination:", "schedule: \"@every 1h\"\n  destination:"), `it must be five cron fields in UTC`, structural},
		{"a schedule with a zone", backup("destination:", "schedule: \"TZ=Europe/Berlin 0 * * * *\"\n  destination:"), `it must not name a time zone`, structural},
		{"a schedule out of range", backup("destination:", "schedule: \"61 * * * *\"\n  destination:"), `spec.schedule is "61 * * * *"; cannot parse it: end of range (61) above maximum (59)`, false},
		{"a schedule that no day meets", backup("destination:", "schedule: \"0 0 30 2 *\"\n  destination:"), `it never matches a date`, false},
		{"a fingerprint that is cut off", machineYAML + "  fingerprint: 47DEQpj8HBSa\n", `it must be a base64 SHA-256 (44 characters)`, structural},
		{"a fingerprint with bits too many", machineYAML + "  fingerprint: 47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFV=\n", `it is not valid base64; copy the whole value`, false},
		{"a taint without an effect", machineYAML + "  taints: [dedicated=gpu]\n", `11:12: spec.taints[0] is "dedicated=gpu"; it must be key=value:Effect`, structural},
		{"a taint that is given twice", machineYAML + "  taints: [\"a=b:NoExecute\", \"a=b:NoExecute\"]\n", `spec.taints[1] repeats "a=b:NoExecute"; remove the duplicate`, false},
		{"a label's key with a blank", machineYAML + "  labels: {\"a b\": c}\n", `11:12: invalid key "a b" in spec.labels; it must be a Kubernetes label key`, structural},
		{"a label's value with a slash", machineYAML + "  labels: {a: b/c}\n", `11:15: spec.labels.a is "b/c"; it must be empty, or at most 63 letters`, structural},
		{"a host name with a capital", machineYAML + "  hostname: CP-1\n", `it must be a lower-case DNS name`, structural},
		{"a time without a zone", machineYAML + "  approvalDecision: {at: 2026-11-29T10:00:00}\n", `11:26: spec.approvalDecision.at is "2026-11-29T10:00:00"; it must be a time with a zone`, structural},
		{"a day is no time", machineYAML + "  approvalDecision: {at: 2026-11-29}\n", `it must be a time with a zone`, structural},
		{"a bucket that can't be", backup("bucket: backups", "bucket: My_Bucket"), `it must be a bucket name`, structural},
		{"a prefix that begins with a slash", backup("bucket: backups", "bucket: backups\n      prefix: /prod/"), `it must be a path with single slashes`, structural},
		{"a prefix that climbs", backup("bucket: backups", "bucket: backups\n      prefix: a/../b"), `".."`, false},
		{"an S3 endpoint without a scheme", backup("https://s3.example.com", "s3.example.com"), `it must be an http or https URL`, structural},
		{"an S3 endpoint with credentials in it", backup("https://s3.example.com", "https://key:secret@s3.example.com"), `it must be an http or https URL`, structural},
		{"a negative retention", backupYAML + "  retention: {keepLast: -1}\n", `12:25: spec.retention.keepLast is -1; it must be 0 or more`, structural},
		{"a retention of nothing", backupYAML + "  retention: {keepLast: 0, keepDaily: 0, keepWeekly: 0}\n", `12:25: spec.retention keeps no snapshots`, false},
		// References.
		{"a reference that leaves the repository", cluster("file: secrets.age", "file: ../secrets.age"), `13:11: spec.secrets.file: "../secrets.age" is outside the repository`, false},
		{"a reference from the root of the machine", cluster("file: secrets.age", "file: /etc/passwd"), `it must be a path relative to this file`, structural},
		{"a reference with backslashes", cluster("file: secrets.age", `file: 'a\b'`), `it must be a path relative to this file`, structural},
		{"a reference into Git's own folder", cluster("file: secrets.age", "file: .git/config"), `is in the .git directory`, false},
		{"an empty reference", cluster("file: secrets.age", `file: ""`), `it must be a path relative to this file`, structural},
		{"a reference to the folder", cluster("file: secrets.age", `file: "."`), `is a directory, not a file`, false},
		// Fields that must agree.
		{"a patch that is a file and inline", machineYAML + "  patches: [{file: a.yaml, inline: {}}]\n", `11:13: spec.patches[0] has both file and inline`, structural},
		{"a patch that is neither", machineYAML + "  patches: [{}]\n", `11:13: spec.patches[0] has neither file nor inline`, structural},
		{"a machine's disk and selector", machineYAML + "  install: {disk: /dev/sda, diskSelector: {type: ssd}}\n", `spec.install has both disk and diskSelector`, structural},
		{"a selector that matches all", machineYAML + "  install: {diskSelector: {}}\n", `spec.install.diskSelector is empty and would match any disk`, false},
		{"a cluster's ID on a machine", machine("name: prod", "name: prod\n    id: 1f3a9c0d2b4e6f78"), `8:9: spec.clusterRef.id is only for operations; remove it`, structural},
		{"an annotation of ours that doesn't exist", machine("name: cp-1", "name: cp-1\n  annotations: {ichor.maesh.dev/pause: moving}"), `5:40: unknown annotation "ichor.maesh.dev/pause"; did you mean "ichor.maesh.dev/paused"?`, false},
		{"a cluster whose folder would be that of the leases", cluster("name: prod", "name: leases"), `the cluster name leases is reserved`, false},
		{"a pause without a reason", machine("name: cp-1", "name: cp-1\n  annotations: {ichor.maesh.dev/paused: \" \"}"), `metadata.annotations.ichor.maesh.dev/paused is empty; set it to the reason`, false},
		// Operations.
		{"an operation without the cluster's ID", operation(", id: 1f3a9c0d2b4e6f78", ""), `6:3: spec.clusterRef.id is missing`, structural},
		{"an operation without its body", strings.Split(operationYAML, "  node:")[0], `7:9: spec.kind is node, but spec.node is missing`, structural},
		{"an operation with another's body", operationYAML + "  adopt: {machineRef: {name: a, uuid: 4c4c4544-0039-3510-8052-b4c04f4e3733}}\n", `13:3: spec.adopt is not allowed with spec.kind node; remove it`, structural},
		{"a rotation without its body", strings.Split(operation("kind: node", "kind: ca-rotation"), "  node:")[0], `7:9: spec.kind is ca-rotation, but spec.caRotation is missing`, structural},
		{"an operation that waits too long", operation("2026-11-30T10", "2026-12-06T11"), `9:14: spec.expiresAt is 169h0m0s after spec.createdAt, but an operation must expire within 7 days`, false},
		{"an operation that is over before it begins", operation("2026-11-30T10", "2026-11-29T10"), `spec.expiresAt must be after spec.createdAt`, false},
		{"a removal that waits over a day", edited(operation("action: reboot", "action: remove\n    confirm: w-1"), "2026-11-30T10", "2026-11-30T11"), `spec.expiresAt is 25h0m0s after spec.createdAt, but an operation that needs the override namespace must expire within 24 hours`, false},
		{"a removal that isn't confirmed", operation("action: reboot", "action: remove"), `12:13: spec.node.confirm is missing`, false},
		{"a removal that confirms another machine", operation("action: reboot", "action: remove\n    confirm: w-2"), `13:14: spec.node.confirm is "w-2", but the machine is "w-1"`, false},
		{"a machine that is gone does nothing then", operation("action: reboot", "action: remove\n    confirm: w-1\n    gone: true\n    then: reboot"), `spec.node.then cannot be combined with spec.node.gone`, false},
		{"a reboot with a service", operation("action: reboot", "action: reboot\n    service: kubelet"), `13:14: spec.node.service is only for action restart-service, not reboot; remove it`, false},
		{"a restart without a service", operation("action: reboot", "action: restart-service"), `spec.node.service is missing; it must be kubelet, containerd or cri`, false},
		{"a restart of a service that isn't allowed", operation("action: reboot", "action: restart-service\n    service: etcd"), `it must be kubelet, containerd or cri`, structural},
		{"an action that doesn't exist", operation("action: reboot", "action: restart"), `12:13: spec.node.action is "restart"; it must be reboot, shutdown, restart-service`, structural},
		{"a restore that confirms another cluster", edited(restoreYAML(), "confirm: prod", "confirm: staging"), `spec.etcdRestore.confirm is "staging", but the cluster is "prod"`, false},
		{"a restore without control planes", edited(restoreYAML(), "{cp-1: 4c4c4544-0039-3510-8052-b4c04f4e3732}", "{}"), `spec.etcdRestore.controlPlanes is empty`, false},
		{"a restore with a control plane that is on and off", restoreYAML() + "    without: {cp-1: 4c4c4544-0039-3510-8052-b4c04f4e3732}\n", `spec.etcdRestore.without.cp-1 is also listed in spec.etcdRestore.controlPlanes`, false},
		{"a restore of a day that doesn't exist", edited(restoreYAML(), "20261129T090000Z", "20261131T090000Z"), `its date or time is invalid`, false},
		{"a restore with a digest in capitals", edited(restoreYAML(), "e3b0c4", "E3B0C4"), `it must be a SHA-256 as 64 lower-case hex digits`, structural},
		{"a restore that accepts something else", restoreYAML() + "    localDataLoss: sure\n", `it must be accepted`, structural},
		// Policies.
		{"a policy without rules", strings.Split(policyYAML, "  rules:")[0] + "  rules: []\n", `6:3: spec.rules is empty`, false},
		{"two rules of one name", policyYAML + "  - {name: prod-is-ha, scope: machine, expr: \"true\", message: \"''\"}\n", `11:12: spec.rules[1].name is "prod-is-ha", the same as spec.rules[0].name`, false},
		{"a rule of no scope", policy("scope: cluster", "scope: fleet"), `it must be cluster, machine, backup or operation`, structural},
		{"a rule without an expression", policy(`expr: "self.spec.controlPlane.count >= 3"`, `expr: " "`), `it must be a CEL expression`, structural},
		// Kinds.
		{"a misspelt kind", machine("kind: TalosMachine", "kind: TalosMachin"), `2:7: unknown kind "TalosMachin"; did you mean "TalosMachine"?`, structural},
		{"a kind like no other", machine("kind: TalosMachine", "kind: Deployment"), `2:7: unknown kind "Deployment"; the kinds are TalosCluster, TalosMachine`, structural},
		{"a missing kind", machine("kind: TalosMachine\n", ""), `1:1: kind is missing; it must be TalosCluster, TalosMachine`, structural},
		{"another version", machine("v1alpha1", "v1"), `1:13: apiVersion is "ichor.maesh.dev/v1"; it must be ichor.maesh.dev/v1alpha1`, structural},
		{"a misspelt group", machine("ichor.maesh.dev/", "ichor.mesh.dev/"), `1:13: apiVersion is "ichor.mesh.dev/v1alpha1"; it must be`, structural},
		{"a missing apiVersion", machine("apiVersion: ichor.maesh.dev/v1alpha1\n", ""), `1:1: apiVersion is missing; add apiVersion: ichor.maesh.dev/v1alpha1`, structural},
		{"a missing apiVersion and a misspelt kind", edited(machine("apiVersion: ichor.maesh.dev/v1alpha1\n", ""), "TalosMachine", "Talosmachine"), `1:1: apiVersion is missing`, structural},
		{"a Kubernetes object", "apiVersion: apps/v1\nkind: Deployment\n", `1:1: apiVersion "apps/v1", kind "Deployment" is not one of Ichor's kinds; if it is a Talos patch, add its file to a list of patches; otherwise exclude it in .ichorignore`, structural},
		{"a Talos patch that nothing refers to", "machine: {}\n", `1:1: the document has neither apiVersion nor kind`, structural},
	}
}

func restoreYAML() string {
	return strings.Split(operationYAML, "  kind:")[0] + `  kind: etcd-restore
  createdAt: 2026-11-29T10:00:00Z
  expiresAt: 2026-11-30T10:00:00Z
  etcdRestore:
    backupRef: {name: hourly}
    snapshot: {name: etcd-20261129T090000Z.snapshot.age, sha256: e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855}
    confirm: prod
    controlPlanes: {cp-1: 4c4c4544-0039-3510-8052-b4c04f4e3732}
`
}

func TestWhatCannotBeReadIsSaidWithItsPlace(t *testing.T) {
	seen := map[string]bool{}
	for _, c := range refusals() {
		require.False(t, seen[c.name], "two cases are called %q", c.name)
		seen[c.name] = true
		t.Run(c.name, func(t *testing.T) {
			fleet, problems := loadAll(map[string]string{"a.yaml": c.document})
			got := lines(problems)
			for _, want := range strings.Split(c.want, "\n") {
				require.Contains(t, strings.NewReplacer(" [prod]", "", " []", "").Replace(got), want)
			}
			for _, p := range problems {
				require.NotZero(t, p.Line, "a problem in a document has a line")
				require.NotContains(t, p.Message, "CANARY")
			}
			require.Zero(t, len(fleet.Clusters)+len(fleet.Machines)+len(fleet.Backups)+len(fleet.Operations)+len(fleet.Policies),
				"what has a problem is not in the fleet")
		})
	}
}

func TestAllProblemsOfADocumentAreShownAtOnce(t *testing.T) {
	document := edited(edited(edited(machineYAML, "role: controlplane", "role: boss"), "endpoint: 10.0.0.11", "endpoint: ''"), "uuid: 4c4c", "uiid: 4c4c")
	_, problems := loadAll(map[string]string{"c.yaml": clusterYAML, "m.yaml": document})
	require.Equal(t, `m.yaml:8:9: [prod] spec.role is "boss"; it must be controlplane or worker
m.yaml:9:13: [prod] spec.endpoint is ""; it must be an IP address or DNS name with an optional port, such as 10.0.0.11 or [fd00::11]:50000
m.yaml:10:3: [prod] spec has no field "uiid"; did you mean "uuid"?
`, lines(problems))
	require.Equal(t, "TalosMachine", problems[0].Kind)
	require.Equal(t, "cp-1", problems[0].Name)
}

func TestOneMistakeIsOneProblem(t *testing.T) {
	for name, c := range map[string]struct{ document, want string }{
		"a misspelt field is not missing too": {edited(machineYAML, "uuid:", "uiid:"), `10:3: [] spec has no field "uiid"; did you mean "uuid"?`},
		"a patch that is a text is not without file and inline too": {machineYAML + "  patches: [a.yaml]\n",
			"11:13: [] spec.patches[0] must be a mapping, not a string of 6 characters; for example, file: patches/time.yaml"},
		"a second document without its marker": {machineYAML + machineYAML, "11:1: [] another document seems to start here; add a --- line before it"},
		"a marker without its line break":      {machineYAML + "---" + machineYAML, "11:1: [] another document seems to start here; add a --- line before it"},
	} {
		_, problems := loadAll(map[string]string{"m.yaml": c.document})
		require.Equal(t, "m.yaml:"+c.want+"\n", lines(problems), name)
	}
}

func TestManyProblemsOfADocumentAreCounted(t *testing.T) {
	_, problems := loadAll(map[string]string{"m.yaml": machineYAML + "  taints: [" + strings.Repeat("x, ", 100) + "]\n"})
	require.Len(t, problems, maxProblems+1)
	require.Contains(t, lines(problems), "m.yaml:1:1: [] 80 more problems in this document are not listed")
}
