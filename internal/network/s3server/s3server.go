// Package s3server parses the settings that locate an S3 server, for the client and for the
// commands that save them.
package s3server

import (
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/minio/minio-go/v7"
)

// ParseEndpoint parses the URL of a server. The error does not quote it, because it may have a password.
func ParseEndpoint(endpoint string) (*url.URL, error) {
	parsed, err := url.Parse(endpoint)
	if err != nil || (parsed.Scheme != "https" && parsed.Scheme != "http") || parsed.Host == "" || parsed.User != nil ||
		strings.Trim(parsed.Path, "/") != "" || parsed.RawQuery != "" || parsed.Fragment != "" {
		return nil, errors.New("the S3 endpoint must be a URL with only a scheme and host, such as https://s3.example.com")
	}
	return parsed, nil
}

// ParseAddressing parses auto, path or host. The default is auto.
func ParseAddressing(addressing string) (minio.BucketLookupType, error) {
	switch addressing {
	case "", "auto":
		return minio.BucketLookupAuto, nil
	case "path":
		return minio.BucketLookupPath, nil
	case "host":
		return minio.BucketLookupDNS, nil
	default:
		return 0, fmt.Errorf("unknown S3 addressing %.20q; use auto, path or host", addressing)
	}
}
