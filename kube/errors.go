package kube

import (
	"context"
	"errors"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"ichor.maesh.dev/internal/text/printable"
)

// ErrUnavailable means that no API server responded. It implies nothing about the cluster's state,
// and the call may be retried.
var ErrUnavailable = errors.New("the Kubernetes API is unavailable")

// ErrOtherName means that a server with a certificate from the cluster's CA answered, but that the
// certificate lacks the name that was dialed. Such an error also wraps [ErrUnavailable].
var ErrOtherName = errors.New("its certificate is for other names")

// ErrChanged means that an object differs from the one observed: it has another UID or was modified
// concurrently. Read it again before deciding what to do.
var ErrChanged = errors.New("the object changed since it was read")

// ErrNotFound means that the object does not exist.
var ErrNotFound = errors.New("not found")

// CordonedError reports that someone else had cordoned a node, which was left unchanged. A drain
// can still proceed.
type CordonedError struct {
	Node string
	// By is the cordon's owner if another Ichor operation set it, and empty otherwise.
	By string
}

func (e *CordonedError) Error() string {
	if e.By == "" {
		return fmt.Sprintf("%s was already cordoned outside Ichor and stays cordoned until you run kubectl uncordon %s", e.Node, e.Node)
	}
	return fmt.Sprintf("%s was already cordoned by %s and stays cordoned until that finishes", e.Node, e.By)
}

// maxText bounds a text that comes from the cluster, in runes.
const maxText = 400

// clean makes a text from the cluster fit to be shown.
func clean(text string) string {
	return printable.Truncate(printable.Text(text), maxText)
}

// failure is an error of a call, in this package's words: doing is what was being done to what.
func failure(doing string, err error) error {
	if err == nil {
		return nil
	}
	var known *unreachableError
	switch {
	case errors.Is(err, context.Canceled):
		return fmt.Errorf("%s: %w", doing, context.Canceled)
	case errors.As(err, &known) && known.otherName:
		return fmt.Errorf("%s: %w: %w: %s", doing, ErrUnavailable, ErrOtherName, known.Error())
	case errors.As(err, &known):
		return fmt.Errorf("%s: %w: %s", doing, ErrUnavailable, known.Error())
	case errors.Is(err, ErrUnavailable), errors.Is(err, ErrChanged), errors.Is(err, ErrNotFound):
		return fmt.Errorf("%s: %w", doing, err)
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("%s: %w: %w", doing, ErrUnavailable, context.DeadlineExceeded)
	case apierrors.IsNotFound(err):
		return fmt.Errorf("%s: %w", doing, ErrNotFound)
	case apierrors.IsConflict(err):
		return fmt.Errorf("%s: %w: %s", doing, ErrChanged, clean(err.Error()))
	case apierrors.IsUnauthorized(err):
		return fmt.Errorf("%s: the API server rejected Ichor's client certificate; check the secrets bundle and the "+
			"clock (%s)", doing, clean(err.Error()))
	case mayPass(err):
		return fmt.Errorf("%s: %w: %s", doing, ErrUnavailable, clean(err.Error()))
	}
	return fmt.Errorf("%s: %s", doing, clean(err.Error()))
}

// mayPass says whether an answer is of an API server that can't work at the moment: it starts, has lost its etcd, or has
// too much to do.
func mayPass(err error) bool {
	return apierrors.IsInternalError(err) || apierrors.IsServerTimeout(err) || apierrors.IsTimeout(err) ||
		apierrors.IsServiceUnavailable(err) || apierrors.IsTooManyRequests(err) || apierrors.IsUnexpectedServerError(err)
}

// uncertain says whether a write that ended with err may have been accepted all the same.
func uncertain(err error) bool {
	if known, ok := errors.AsType[*unreachableError](err); ok {
		return known.sent
	}
	return errors.Is(err, context.DeadlineExceeded) || mayPass(err) && !apierrors.IsTooManyRequests(err)
}
