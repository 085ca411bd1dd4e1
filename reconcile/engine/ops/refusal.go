package ops

import (
	"slices"

	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/problem/diag"
)

// SignerRefusals lists the refusals of a valid signature by the allowed signers. They are final,
// because granting someone rights must not start a request that everyone has seen refused.
var SignerRefusals = []operation.Reason{
	RefusedNoSigners, RefusedSignersUnread, RefusedSignersChanged, operation.KeyUnknown, operation.KeyRevoked,
	operation.KeyNotYetValid, operation.KeyExpired, operation.CertificateRefused, operation.CertificateNotYetValid,
	operation.CertificateExpired, operation.NamespacesMissing, operation.NamespaceNotAllowed,
}

// RefusalMessage marks as final a refusal that looks as if editing the signers would clear it.
func RefusalMessage(reason operation.Reason, why diag.Message) diag.Message {
	if slices.Contains(SignerRefusals, reason) {
		return diag.Newf("%s; this refusal is final", why)
	}
	return why
}
