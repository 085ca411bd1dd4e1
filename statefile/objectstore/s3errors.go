package objectstore

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"

	"ichor.maesh.dev/internal/text/printable"
)

// storeError has a text that was cleaned of credentials and control characters, and the errors that callers act on.
type storeError struct {
	text  string
	cause error
}

func (e *storeError) Error() string { return printable.Text(e.text) }

// Is finds the sentinel errors only: what lies below could hold what the text was cleaned of.
func (e *storeError) Is(target error) bool {
	switch target {
	case ErrNotFound, ErrUnchanged, ErrConflict, ErrUnacknowledged, ErrUnavailable, ErrPermission, ErrTooLarge, ErrNoConditions, ErrLocked,
		context.Canceled, context.DeadlineExceeded:
		return errors.Is(e.cause, target)
	}
	return false
}

var errNoETag = errors.New("the store returned no ETag, which conditional writes need; check whether a proxy removes " +
	"that header")

// lateError is a call that took longer than one may.
type lateError struct{ limit time.Duration }

func (e *lateError) Error() string {
	return fmt.Sprintf("timed out after %s", e.limit)
}
func (e *lateError) Unwrap() error { return context.DeadlineExceeded }

// oneCall bounds a call, and says of an error whether it is that bound which was met.
func oneCall(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc, func(error) error) {
	ctx, cancel := context.WithTimeoutCause(ctx, limit, &lateError{limit})
	return ctx, cancel, func(err error) error {
		if errors.Is(err, context.DeadlineExceeded) && ctx.Err() != nil {
			return context.Cause(ctx)
		}
		return err
	}
}

// answer gives what an S3 server answered, nil when it did not.
func answer(err error) *minio.ErrorResponse {
	var response minio.ErrorResponse
	if errors.As(err, &response) && response.StatusCode != 0 {
		return &response
	}
	return nil
}

// classifyRead names an error of a call that changes nothing, or may be repeated.
func classifyRead(err error) error {
	if err == nil || errors.Is(err, ErrTooLarge) || errors.Is(err, ErrUnchanged) || errors.Is(err, ErrNotFound) || errors.Is(err, ErrLocked) ||
		errors.Is(err, errNoETag) {
		return err
	}
	response := answer(err)
	if response == nil {
		return fmt.Errorf("%w: %w", ErrUnavailable, hint(err))
	}
	switch status := response.StatusCode; {
	case status == http.StatusNotModified:
		return ErrUnchanged
	case response.Code == minio.NoSuchBucket:
		return errors.New("the bucket does not exist; create it, or correct its name")
	case noSuchKey(response):
		return ErrNotFound
	case response.Code == bucketLockCode:
		return bucketLocked(response)
	case isDenied(response):
		return denied(response)
	case otherRegion(response):
		return elsewhere(response)
	case status == http.StatusTooManyRequests, requestTimedOut(response), status >= 500 && status != http.StatusNotImplemented:
		return fmt.Errorf("%w: HTTP %d %s", ErrUnavailable, status, response.Code)
	default:
		return fmt.Errorf("the store returned HTTP %d %s: %w", status, response.Code, err)
	}
}

// classifyWrite names an error of a write that was sent once. Only an answer that rules the write out, or that there never was
// a connection, proves that nothing was written.
func classifyWrite(err error, connected bool) error {
	response := answer(err)
	if response == nil {
		if connected {
			return fmt.Errorf("%w: %w", ErrUnacknowledged, hint(err))
		}
		return fmt.Errorf("nothing was written: %w: %w", ErrUnavailable, hint(err))
	}
	switch status := response.StatusCode; {
	case response.Code == minio.NoSuchBucket:
		return errors.New("the bucket does not exist; create it, or correct its name")
	case response.Code == bucketLockCode:
		return bucketLocked(response)
	case isDenied(response):
		return denied(response)
	case otherRegion(response):
		return elsewhere(response)
	case noSuchKey(response), status == http.StatusConflict, status == http.StatusPreconditionFailed:
		return fmt.Errorf("%w (HTTP %d %s)", ErrConflict, status, response.Code)
	case status == http.StatusTooManyRequests, requestTimedOut(response):
		return fmt.Errorf("nothing was written: %w: HTTP %d %s", ErrUnavailable, status, response.Code)
	case status == http.StatusNotImplemented, status == http.StatusBadRequest && response.Code == "NotImplemented":
		return fmt.Errorf("%w (HTTP %d %s)", ErrNoConditions, status, response.Code)
	case status >= 500, status < 300:
		// A gateway before the store may say so after the store did its work.
		return fmt.Errorf("%w: HTTP %d %s", ErrUnacknowledged, status, response.Code)
	default:
		return fmt.Errorf("nothing was written: the store returned HTTP %d %s: %w", status, response.Code, err)
	}
}

// bucketLockCode is how Cloudflare R2 refuses to replace or delete an object under a bucket lock.
const bucketLockCode = "ObjectLockedByBucketPolicy"

func bucketLocked(response *minio.ErrorResponse) error {
	return fmt.Errorf("%w by a bucket lock (HTTP %d %s)", ErrLocked, response.StatusCode, response.Code)
}

// requestTimedOut reports whether the server gave up before it had the whole request. AWS answers 400 for that.
func requestTimedOut(response *minio.ErrorResponse) bool {
	return response.StatusCode == http.StatusRequestTimeout || response.Code == "RequestTimeout"
}

// noSuchKey says whether the server itself said that there is no object. A 404 without S3's own error is some other server's, in front
// of it or in its place: that an object is gone must not be concluded from it.
func noSuchKey(response *minio.ErrorResponse) bool {
	return response.StatusCode == http.StatusNotFound && response.Code == minio.NoSuchKey && response.XMLName.Local == "Error"
}

// isDenied goes by the code too, because some servers answer an unknown key with 404.
func isDenied(response *minio.ErrorResponse) bool {
	return response.StatusCode == http.StatusUnauthorized || response.StatusCode == http.StatusForbidden ||
		unknownKeys(response) || badToken(response)
}

func badToken(response *minio.ErrorResponse) bool {
	switch response.Code { // AWS answers 400 or 403 with them
	case "ExpiredToken", "TokenRefreshRequired", "InvalidToken":
		return true
	}
	return false
}

// otherRegion says whether the bucket is where the request was not meant for.
func otherRegion(response *minio.ErrorResponse) bool {
	switch response.Code {
	case "AuthorizationHeaderMalformed", "PermanentRedirect", "IllegalLocationConstraintException":
		return true
	}
	return response.StatusCode == http.StatusMovedPermanently || response.StatusCode == http.StatusTemporaryRedirect
}

func elsewhere(response *minio.ErrorResponse) error {
	if response.Region != "" {
		return fmt.Errorf("the bucket is in region %.40s; specify that region (HTTP %d %s)", response.Region, response.StatusCode, response.Code)
	}
	return fmt.Errorf("the bucket is in another region or at another endpoint; specify its region and endpoint (HTTP %d %s)",
		response.StatusCode, response.Code)
}

func unknownKeys(response *minio.ErrorResponse) bool {
	switch response.Code {
	case minio.InvalidAccessKeyID, minio.SignatureDoesNotMatch, "XAdminUserNotFound": // the last is versitygw's
		return true
	}
	return false
}

func denied(response *minio.ErrorResponse) error {
	if unknownKeys(response) {
		return fmt.Errorf("%w: the access key or secret key is invalid (%s)", ErrPermission, response.Code)
	}
	switch {
	case response.Code == minio.RequestTimeTooSkewed:
		return fmt.Errorf("%w: the local clock differs too much from the store's; correct the local clock", ErrPermission)
	case badToken(response):
		return fmt.Errorf("%w: the session token is expired or invalid (%s)", ErrPermission, response.Code)
	}
	return &accessError{response.StatusCode, response.Code, response.Message}
}

// accessError: the keys are good, and have no right to this.
type accessError struct {
	status  int
	code    string
	message string
}

func (e *accessError) Error() string {
	return fmt.Sprintf("%v (HTTP %d %s)", ErrPermission, e.status, e.code)
}

func (e *accessError) Unwrap() error { return ErrPermission }

// advice returns the likely remedy, to be appended to the error.
func (e *accessError) advice(verb string) string {
	switch {
	case e.code == "InvalidObjectState":
		return "; the object is archived: restore it from its storage class first"
	case strings.HasPrefix(e.code, "KMS"), strings.Contains(e.message, "kms:"):
		return "; the credentials need kms:Decrypt and, to write, kms:GenerateDataKey on the bucket's KMS key"
	case rights[verb] != "" && (e.code == "AccessDenied" || e.message == ""):
		return "; the credentials need the permission " + rights[verb]
	}
	return ""
}

// rights names S3's right that is needed to do what a text of this package calls by these verbs.
var rights = map[string]string{"listing": "s3:ListBucket", "reading": "s3:GetObject", "checking": "s3:GetObject", "downloading": "s3:GetObject",
	"writing": "s3:PutObject", "uploading": "s3:PutObject", "deleting": "s3:DeleteObject"}

// hint says what to do about a failed connection where the reason is a common one.
func hint(err error) error {
	var untrusted *tls.CertificateVerificationError
	var late *lateError
	switch {
	case errors.As(err, &late):
		return late
	case errors.As(err, &untrusted):
		return fmt.Errorf("its certificate is not trusted; specify its CA (ca.crt): %w", untrusted.Err)
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("timed out: %w", context.DeadlineExceeded)
	}
	// What was asked for is said by who asked; the address stays in what lies below.
	if request, ok := errors.AsType[*url.Error](err); ok {
		return request.Err
	}
	return err
}
