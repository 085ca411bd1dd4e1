// Package render turns a cluster, a machine and their patches into a Talos machine config. It also
// checks patches, explains their mistakes, and compares configs without showing a secret.
//
// [Render] makes one config, and a [Batch] shares the work among similar machines. A [Checker] finds
// the problems that validation reports. Nothing here contacts a machine.
package render
