package talhelper

import "ichor.maesh.dev/cmd/ichor/internal/importer"

// SOPS is [importer.SOPS].
var SOPS = importer.SOPS
