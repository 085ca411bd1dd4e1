package operation

import "fmt"

// Reason identifies why an operation is refused. The values are stable because they appear in the
// state, audit log and status.
type Reason string

// Refusal reasons.
const (
	// Malformed means that the file is not a valid operation.
	Malformed Reason = "Malformed"
	// FileNameDiffers means that the file is not named after the operation.
	FileNameDiffers Reason = "FileNameDiffers"
	// SignatureMissing means that there is no signature.
	SignatureMissing Reason = "SignatureMissing"
	// SignatureMalformed means that the signature is not in the exact format of ssh-keygen.
	SignatureMalformed Reason = "SignatureMalformed"
	// SignatureWrong means that the signature does not match the content.
	SignatureWrong Reason = "SignatureWrong"
	// NamespaceWrong means that the signature uses a different namespace.
	NamespaceWrong Reason = "NamespaceWrong"
	// KeyUnknown means that no line lists the key or the certificate's CA.
	KeyUnknown Reason = "KeyUnknown"
	// KeyWeak means that the key or its algorithm is too weak.
	KeyWeak Reason = "KeyWeak"
	// KeyUntouched means that a security key signed without confirming user presence.
	KeyUntouched Reason = "KeyUntouched"
	// KeyRevoked means that the key or the certificate's CA is revoked.
	KeyRevoked Reason = "KeyRevoked"
	// KeyNotYetValid and KeyExpired mean that the line is outside its validity period.
	KeyNotYetValid Reason = "KeyNotYetValid"
	KeyExpired     Reason = "KeyExpired"
	// CertificateRefused means that the certificate is not acceptable for signing.
	CertificateRefused Reason = "CertificateRefused"
	// CertificateNotYetValid and CertificateExpired mean that the certificate is outside its
	// validity period.
	CertificateNotYetValid Reason = "CertificateNotYetValid"
	CertificateExpired     Reason = "CertificateExpired"
	// NamespacesMissing means that the key's line lacks namespaces=, which operations require.
	NamespacesMissing Reason = "NamespacesMissing"
	// NamespaceNotAllowed means that the key's line does not allow the namespace.
	NamespaceNotAllowed Reason = "NamespaceNotAllowed"
	// ClusterUnknown means that the named cluster does not exist.
	ClusterUnknown Reason = "ClusterUnknown"
	// ClusterDiffers means that the named cluster has a different ID.
	ClusterDiffers Reason = "ClusterDiffers"
	// CreatedAhead means that createdAt is more than 5 minutes in the future.
	CreatedAhead Reason = "CreatedAhead"
	// Expired means that expiresAt has passed.
	Expired Reason = "Expired"
	// LivesTooLong means that the time from createdAt to expiresAt exceeds [MaxLife].
	LivesTooLong Reason = "LivesTooLong"
	// BytesChanged means that the file of an accepted, unfinished operation has changed.
	BytesChanged Reason = "BytesChanged"
	// NameUsed means that another accepted operation has the same name.
	NameUsed Reason = "NameUsed"
	// AlreadyAccepted means that the same operation was accepted before. It runs only once.
	AlreadyAccepted Reason = "AlreadyAccepted"
)

// Refusal explains why an operation is refused. Message states the problem and how to fix it.
type Refusal struct {
	Reason  Reason
	Message string
}

// Error returns r.Message.
func (r *Refusal) Error() string { return r.Message }

func refuse(reason Reason, format string, args ...any) *Refusal {
	return &Refusal{Reason: reason, Message: fmt.Sprintf(format, args...)}
}
