package kube

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/go-logr/logr"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/klog/v2"

	"ichor.maesh.dev/internal/text/printable"
)

// Options configures a [Client].
type Options struct {
	// Servers lists the API servers to try, in order, as host, host:port or HTTPS URL. The default
	// port is 6443. List the control planes before the cluster endpoint, because a virtual IP goes
	// down with the node that holds it.
	Servers []string
	// CA is the Kubernetes CA certificate in PEM format.
	CA []byte
	// Certificate returns a client certificate. It is called for every connection, possibly
	// concurrently, so certificates can be short-lived.
	Certificate func() (tls.Certificate, error)
	// CertificateFor, if set, replaces Certificate. It is given the CA that the server's certificate
	// chains to, for use while CA holds several.
	CertificateFor func(root *x509.Certificate) (tls.Certificate, error)
	// Timeout bounds each call to the API; 0 means defaultTimeout. A method of Client may make
	// several.
	Timeout time.Duration
}

// defaultTimeout bounds a call where Options say nothing. Kubernetes itself gives up on most after a minute.
const defaultTimeout = 15 * time.Second

// defaultPort is where Talos's control planes serve the Kubernetes API.
const defaultPort = "6443"

// Client calls the Kubernetes API of one cluster. It is safe for concurrent use.
type Client struct {
	api       kubernetes.Interface
	timeout   time.Duration
	transport *failover
}

// New returns a Client without connecting.
func New(options Options) (*Client, error) {
	if len(options.Servers) == 0 {
		return nil, errors.New("no Kubernetes API server address is known")
	}
	if options.CertificateFor == nil && options.Certificate != nil {
		options.CertificateFor = func(*x509.Certificate) (tls.Certificate, error) { return options.Certificate() }
	}
	if options.CertificateFor == nil {
		return nil, errors.New("a Kubernetes client requires a certificate")
	}
	authorities := x509.NewCertPool()
	if !authorities.AppendCertsFromPEM(options.CA) {
		return nil, errors.New("cannot parse the Kubernetes CA certificate")
	}
	timeout := options.Timeout
	if timeout <= 0 {
		timeout = defaultTimeout
	}
	var servers []string
	for _, given := range options.Servers {
		address, err := hostPort(given)
		if err != nil {
			return nil, err
		}
		servers = append(servers, address)
	}
	transport := newFailover(servers, authorities, options.CertificateFor, timeout)
	web := &http.Client{
		Transport: transport,
		// Nothing in the Kubernetes API redirects; whoever does would be sent the next request.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	api, err := kubernetes.NewForConfigAndClient(&rest.Config{
		Host:           "https://" + servers[0],
		QPS:            -1, // Calls are few and one after another; a limit would only make them late without a word.
		WarningHandler: rest.NoWarnings{},
		ContentConfig:  rest.ContentConfig{AcceptContentTypes: "application/vnd.kubernetes.protobuf,application/json", ContentType: "application/json"},
		UserAgent:      "ichor",
	}, web)
	if err != nil {
		return nil, fmt.Errorf("creating a Kubernetes client: %w", err)
	}
	return &Client{api: api, timeout: timeout, transport: transport}, nil
}

// SetDialer makes the client, and those created from [Client.RESTConfig], open every TCP connection
// with dial. It must be called before the first request.
func (c *Client) SetDialer(dial func(ctx context.Context, address string) (net.Conn, error)) {
	c.transport.dial = dial
}

// hostPort gives the address of an API server from one of the forms of Options.Servers.
func hostPort(given string) (string, error) {
	address := given
	if strings.Contains(given, "://") {
		parsed, err := url.Parse(given)
		if err != nil || parsed.Scheme != "https" || parsed.Host == "" || strings.Trim(parsed.Path, "/") != "" {
			return "", fmt.Errorf("%q is not a Kubernetes API server address; use https://HOST:PORT", printable.Text(given))
		}
		address = parsed.Host
		if parsed.Port() == "" {
			return net.JoinHostPort(parsed.Hostname(), "443"), nil
		}
	}
	if host, port, err := net.SplitHostPort(address); err == nil && host != "" && port != "" {
		return address, nil
	}
	address = strings.TrimSuffix(strings.TrimPrefix(address, "["), "]")
	if address == "" || strings.ContainsAny(address, "/ ") {
		return "", fmt.Errorf("%q is not a Kubernetes API server address; use HOST or HOST:PORT", printable.Text(given))
	}
	return net.JoinHostPort(address, defaultPort), nil
}

// call gives the context of one call: bounded, and without the library's own log, which would go to standard error.
func (c *Client) call(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(klog.NewContext(ctx, logr.Discard()), c.timeout)
}

// Revision returns the current etcd revision according to the API server. A restore must start
// above it, because clients may have seen it.
func (c *Client) Revision(ctx context.Context) (int64, error) {
	const doing = "reading the etcd revision from the Kubernetes API"
	ctx, cancel := c.call(ctx)
	defer cancel()
	list, err := c.api.CoreV1().Namespaces().List(ctx, metav1.ListOptions{Limit: 1})
	if err != nil {
		return 0, failure(doing, err)
	}
	revision, err := strconv.ParseInt(list.ResourceVersion, 10, 64)
	if err != nil || revision <= 0 {
		return 0, fmt.Errorf("%s: invalid resource version %q", doing, clean(list.ResourceVersion))
	}
	return revision, nil
}
