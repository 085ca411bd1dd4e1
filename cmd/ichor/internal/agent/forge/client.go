package forge

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"ichor.maesh.dev/internal/file/boundedfile"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/text/printable"
)

const (
	requestTimeout = 20 * time.Second
	maxResponse    = 32 << 20
	maxPages       = 100
)

// Client calls the API of one repository.
type Client struct {
	location
	branch   string
	token    func() (string, error)
	http     *http.Client
	scrubber *scrub.Scrubber
}

// New returns a client. It calls token for each request, so that a token can be replaced.
func New(config Config, token func() (string, error), scrubber *scrub.Scrubber) (*Client, error) {
	where, err := config.locate()
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, IdleConnTimeout: time.Minute}
	if config.CAFile != "" {
		pem, err := boundedfile.Read(config.CAFile)
		if err != nil {
			return nil, err
		}
		roots, err := x509.SystemCertPool()
		if err != nil {
			roots = x509.NewCertPool()
		}
		if !roots.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("%s contains no PEM certificate", config.CAFile)
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
	}
	// A redirect would turn a POST into a GET that appears to succeed.
	noRedirect := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &Client{where, config.Branch, token, &http.Client{Transport: transport, Timeout: requestTimeout, CheckRedirect: noRedirect}, scrubber}, nil
}

// Error is a response other than success.
type Error struct {
	Code    int
	message string
	// limit is how long a rate limit lasts, or zero.
	limit time.Duration
}

func (e *Error) Error() string {
	text := fmt.Sprintf("the forge answered %d %s", e.Code, http.StatusText(e.Code))
	if e.message != "" {
		text += ": " + e.message
	}
	switch {
	case e.limit > 0:
		return fmt.Sprintf("%s (rate limited for %s)", text, e.limit)
	case e.Code/100 == 3:
		return text + "; if the repository has moved, correct --forge-url and --forge-repo"
	case e.Code == http.StatusUnauthorized:
		return text + "; replace the token"
	case e.Code == http.StatusForbidden || e.Code == http.StatusNotFound:
		return text + "; check the token's permissions, --forge-url and --forge-repo"
	}
	return text
}

// Retry reports whether a request that failed with err may succeed later, and the least time to wait.
func Retry(err error) (after time.Duration, retry bool) {
	e, answered := errors.AsType[*Error](err)
	if !answered {
		return 0, true
	}
	// GitLab answers 409 while it processes another status of the commit.
	return e.limit, e.limit > 0 || e.Code >= 500 || e.Code == http.StatusRequestTimeout || e.Code == http.StatusConflict
}

// Forbidden reports whether err means that the token lacks a permission.
func Forbidden(err error) bool {
	e, answered := errors.AsType[*Error](err)
	return answered && e.Code == http.StatusForbidden && e.limit == 0
}

// Refused reports whether err means that the token is not valid, or gives no access to the repository.
func Refused(err error) bool {
	e, answered := errors.AsType[*Error](err)
	return Forbidden(err) || answered && (e.Code == http.StatusUnauthorized || e.Code == http.StatusNotFound)
}

// call sends one request, and decodes the response into out unless that is nil.
func (c *Client) call(ctx context.Context, method, path string, in map[string]string, out any) (http.Header, error) {
	request, err := c.newRequest(ctx, method, path, in)
	if err != nil {
		return nil, err
	}
	response, err := c.http.Do(request)
	if withURL, is := errors.AsType[*url.Error](err); is {
		err = withURL.Err
	}
	if err != nil {
		return nil, c.scrubber.Error(fmt.Errorf("cannot reach the forge: %w", err))
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, maxResponse))
	switch {
	case response.StatusCode/100 != 2:
		return nil, c.errorOf(response, body)
	case err != nil:
		return nil, c.scrubber.Error(fmt.Errorf("cannot read the forge's response: %w", err))
	case !json.Valid(body) || out != nil && json.Unmarshal(body, out) != nil:
		return nil, fmt.Errorf("the response is not that of the %s API; check --forge and --forge-url", c.kind)
	}
	return response.Header, nil
}

func (c *Client) newRequest(ctx context.Context, method, path string, in map[string]string) (*http.Request, error) {
	token, err := c.token()
	if err != nil {
		return nil, err
	}
	c.scrubber.Add(token)
	var body []byte
	if in != nil {
		if body, err = json.Marshal(in); err != nil {
			return nil, err
		}
	}
	request, err := http.NewRequestWithContext(ctx, method, c.api+path, bytes.NewReader(body))
	if err != nil {
		return nil, errors.New("cannot build the request; check --forge-url")
	}
	request.Header.Set("Authorization", "Bearer "+token)
	request.Header.Set("Accept", "application/json")
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("User-Agent", "ichor")
	return request, nil
}

func (c *Client) errorOf(response *http.Response, body []byte) *Error {
	var parsed struct{ Message, Error string }
	_ = json.Unmarshal(body, &parsed) // The status code is enough.
	message := c.scrubber.Text(cmp.Or(parsed.Message, parsed.Error))
	e := &Error{Code: response.StatusCode, message: printable.Truncate(message, 200)}
	header := response.Header
	exhausted := header.Get("X-RateLimit-Remaining") == "0"
	limited := exhausted || header.Get("Retry-After") != "" || strings.Contains(message, "rate limit")
	if e.Code != http.StatusTooManyRequests && (e.Code != http.StatusForbidden || !limited) {
		return e
	}
	e.limit = time.Minute // GitHub's advice if no header applies.
	reset, resetErr := strconv.ParseInt(header.Get("X-RateLimit-Reset"), 10, 64)
	now, dateErr := http.ParseTime(header.Get("Date"))
	if seconds, err := strconv.ParseInt(header.Get("Retry-After"), 10, 32); err == nil {
		e.limit = time.Duration(seconds) * time.Second
	} else if exhausted && resetErr == nil && dateErr == nil {
		e.limit = time.Unix(reset, 0).Sub(now)
	}
	e.limit = min(max(e.limit, time.Second), time.Hour)
	return e
}

// list visits the items of a collection until visit returns false. It counts pages instead of
// following links, so that a response cannot direct the token elsewhere.
func list[T any](ctx context.Context, c *Client, path string, visit func(T) bool) error {
	size := "per_page=100"
	if c.kind == Gitea {
		size = "limit=50"
	}
	for page := 1; page <= maxPages; page++ {
		var items []T
		header, err := c.call(ctx, http.MethodGet, fmt.Sprintf("%s?%s&page=%d", path, size, page), nil, &items)
		if err != nil {
			return err
		}
		for _, item := range items {
			if !visit(item) {
				return nil
			}
		}
		if !strings.Contains(header.Get("Link"), `rel="next"`) {
			return nil
		}
	}
	return fmt.Errorf("the forge's list has more than %d pages", maxPages)
}

// Check verifies that the token can read the repository. It writes nothing.
func (c *Client) Check(ctx context.Context) error {
	_, err := c.call(ctx, http.MethodGet, c.repo, nil, &struct{}{})
	return err
}
