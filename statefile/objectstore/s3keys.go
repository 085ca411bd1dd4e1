package objectstore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"go.yaml.in/yaml/v3"

	"ichor.maesh.dev/internal/yaml/yamllimit"
	"ichor.maesh.dev/statefile/internal/awschain"
)

// S3Credentials holds the credentials for a bucket. Formatting it never prints their values.
type S3Credentials struct {
	AccessKeyID     string
	SecretAccessKey string
	SessionToken    string
	// CA is PEM that came with the credentials; the caller passes it on as [S3Config.CA].
	CA []byte
	// Reload, if set, returns the current keys before each request. If it fails, the last keys are
	// used.
	Reload func() (*S3Credentials, error) `json:"-"`
}

// String hides the values.
func (S3Credentials) String() string { return "S3Credentials{…}" }

// GoString hides the values.
func (S3Credentials) GoString() string { return "statefile.S3Credentials{…}" }

// ParseS3Credentials parses a plaintext YAML credentials file with accessKeyID, secretAccessKey and
// optionally sessionToken and ca.crt. Every value is text, even one of digits. Its errors never
// contain the values.
func ParseS3Credentials(data []byte) (*S3Credentials, error) {
	var fields map[string]string
	if len(data) > 1<<20 || yamllimit.Check(data) != nil || yaml.Unmarshal(data, &fields) != nil {
		return nil, errNoS3Credentials
	}
	given := &S3Credentials{}
	for name, value := range fields { // one by one, because a decoder into a struct would not mind the case
		switch name {
		case "accessKeyID":
			given.AccessKeyID = value
		case "secretAccessKey":
			given.SecretAccessKey = value
		case "sessionToken":
			given.SessionToken = value
		case "ca.crt":
			given.CA = []byte(value)
		default:
			return nil, errNoS3Credentials
		}
	}
	if given.AccessKeyID == "" || given.SecretAccessKey == "" {
		return nil, errors.New("the S3 credentials lack accessKeyID or secretAccessKey")
	}
	return given, nil
}

var errNoS3Credentials = errors.New("the S3 credentials must be YAML with only accessKeyID, secretAccessKey, and " +
	"optionally sessionToken and ca.crt")

// s3Keys gives the client its keys, and keeps them out of texts.
type s3Keys struct {
	minio *credentials.Credentials

	mu   sync.Mutex
	seen map[string]bool // every value that was ever used, for redacting
}

// newS3Keys takes the given credentials, else those of the AWS_* environment, else the rest of AWS's chain.
func newS3Keys(given *S3Credentials, endpoint *url.URL, region string) (*s3Keys, error) {
	keys := &s3Keys{seen: map[string]bool{}}
	access, secret := os.Getenv("AWS_ACCESS_KEY_ID"), os.Getenv("AWS_SECRET_ACCESS_KEY")
	switch {
	case given != nil && given.Reload != nil:
		keys.minio = credentials.New(&reloadingKeys{reload: given.Reload, last: given})
	case given != nil:
		keys.minio = credentials.NewStaticV4(given.AccessKeyID, given.SecretAccessKey, given.SessionToken)
	case access != "" && secret != "":
		keys.minio = credentials.NewStaticV4(access, secret, os.Getenv("AWS_SESSION_TOKEN"))
	case access != "" || secret != "":
		return nil, errors.New("only one of AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY is set; set both")
	default:
		chain := &awschain.Chain{Region: region, OnAWS: isAWS(endpoint)}
		if err := chain.Load(); err != nil {
			return nil, err
		}
		keys.minio = credentials.New(chain)
	}
	return keys, nil
}

// reloadingKeys is a credentials.Provider for keys that can be rotated. Its caller serializes calls.
type reloadingKeys struct {
	reload func() (*S3Credentials, error)
	last   *S3Credentials
}

func (k *reloadingKeys) IsExpired() bool { return true }

func (k *reloadingKeys) Retrieve() (credentials.Value, error) {
	if current, err := k.reload(); err == nil { // a half-written file must not cost the lease
		k.last = current
	}
	return credentials.Value{AccessKeyID: k.last.AccessKeyID, SecretAccessKey: k.last.SecretAccessKey, SessionToken: k.last.SessionToken,
		SignerType: credentials.SignatureV4}, nil
}

func (k *reloadingKeys) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return k.Retrieve()
}

// get fetches the keys if they are not there yet or have expired. The client does the same before each request, but would go on
// as nobody without any.
func (k *s3Keys) get(ctx context.Context) (credentials.Value, error) {
	value, err := k.minio.GetWithContext(&credentials.CredContext{Context: ctx})
	if err != nil {
		return credentials.Value{}, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	if value.AccessKeyID == "" || value.SecretAccessKey == "" {
		return credentials.Value{}, awschain.ErrNoKeys
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, part := range []string{value.AccessKeyID, value.SecretAccessKey, value.SessionToken} {
		if part != "" {
			k.seen[part] = true
		}
	}
	return value, nil
}

// redact takes every key out of a text, as it stands and as a URL would carry it.
func (k *s3Keys) redact(text string) string {
	k.mu.Lock()
	defer k.mu.Unlock()
	longestFirst := slices.SortedFunc(maps.Keys(k.seen), func(a, b string) int { return len(b) - len(a) })
	var pairs []string
	for _, part := range longestFirst {
		for _, form := range []string{part, url.QueryEscape(part), url.PathEscape(part)} {
			pairs = append(pairs, form, "[redacted]")
		}
	}
	// One walk over the text: what was put in is not looked at again.
	return strings.NewReplacer(pairs...).Replace(text)
}
