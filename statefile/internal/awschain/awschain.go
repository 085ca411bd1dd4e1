// Package awschain finds S3 credentials with the AWS SDK's default credential chain.
package awschain

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	awsconfig "github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
	"github.com/aws/aws-sdk-go-v2/credentials/endpointcreds"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
	"github.com/aws/smithy-go/logging"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// credentialTimeout bounds a request for credentials, which hangs where no service answers.
const credentialTimeout = 5 * time.Second

const credentialHint = "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or specify a credentials file"

// ErrNoKeys means that no source has credentials.
var ErrNoKeys = errors.New("no S3 credentials found; " + credentialHint)

// Chain adapts the AWS SDK's default credential chain to minio-go, which serializes its calls.
type Chain struct {
	Region string
	// OnAWS allows the EC2 instance role, which no other provider would accept.
	OnAWS bool

	provider aws.CredentialsProvider
	source   string
	// version identifies the shared files that provider was loaded from.
	version string
}

// Load selects the source of credentials without contacting it.
func (c *Chain) Load() error {
	c.version = sharedFilesVersion()
	source := fmt.Sprintf("the AWS profile %q", cmp.Or(os.Getenv("AWS_PROFILE"), os.Getenv("AWS_DEFAULT_PROFILE"), "default"))
	keysFile, configFile := sharedFiles()
	config, err := awsconfig.LoadDefaultConfig(context.Background(),
		awsconfig.WithSharedCredentialsFiles([]string{keysFile}),
		awsconfig.WithSharedConfigFiles([]string{configFile}),
		awsconfig.WithDefaultRegion(cmp.Or(c.Region, "us-east-1")),
		awsconfig.WithLogger(logging.Nop{}),
		awsconfig.WithHTTPClient(awshttp.NewBuildableClient().WithTimeout(credentialTimeout)),
		awsconfig.WithCredentialsCacheOptions(func(o *aws.CredentialsCacheOptions) { o.ExpiryWindow = 2 * time.Minute }))
	if err != nil {
		return fmt.Errorf("cannot load %s: %w", source, err)
	}
	instanceRole := aws.IsCredentialsProvider(config.Credentials, (*ec2rolecreds.Provider)(nil))
	switch {
	case instanceRole && (!c.OnAWS || c.provider != nil): // A reload must not change identity because a file is empty.
		return ErrNoKeys
	case instanceRole:
		source = "the instance"
	case aws.IsCredentialsProvider(config.Credentials, (*endpointcreds.Provider)(nil)):
		if source = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"; os.Getenv(source) == "" {
			source = "AWS_CONTAINER_CREDENTIALS_FULL_URI"
		}
	case os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE") != "":
		source = "the web identity"
	}
	c.provider, c.source = config.Credentials, source
	return nil
}

func sharedFiles() (keys, config string) {
	return cmp.Or(os.Getenv("AWS_SHARED_CREDENTIALS_FILE"), awsconfig.DefaultSharedCredentialsFilename()),
		cmp.Or(os.Getenv("AWS_CONFIG_FILE"), awsconfig.DefaultSharedConfigFilename())
}

func sharedFilesVersion() (version string) {
	keys, config := sharedFiles()
	for _, name := range []string{keys, config} {
		if info, err := os.Stat(name); err == nil {
			version += fmt.Sprintln(name, info.Size(), info.ModTime())
		}
	}
	return version
}

// IsExpired is always true because the SDK has its own cache.
func (c *Chain) IsExpired() bool { return true }

// Retrieve implements credentials.Provider.
func (c *Chain) Retrieve() (credentials.Value, error) { return c.RetrieveWithCredContext(nil) }

// RetrieveWithCredContext implements credentials.Provider.
func (c *Chain) RetrieveWithCredContext(caller *credentials.CredContext) (credentials.Value, error) {
	if sharedFilesVersion() != c.version {
		_ = c.Load() // Keep the last source while a file is half written.
	}
	ctx := context.Background()
	if caller != nil && caller.Context != nil {
		ctx = caller.Context
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute) // A credential_process may prompt.
	defer cancel()
	keys, err := c.provider.Retrieve(ctx)
	if _, ok := errors.AsType[*processcreds.ProviderError](err); ok { // The SDK's message quotes the output.
		err = errors.New("its credential_process failed or printed invalid credentials")
	}
	if err != nil {
		return credentials.Value{}, fmt.Errorf("cannot get S3 credentials from %s; %s: %w", c.source, credentialHint, err)
	}
	return credentials.Value{AccessKeyID: keys.AccessKeyID, SecretAccessKey: keys.SecretAccessKey, SessionToken: keys.SessionToken,
		SignerType: credentials.SignatureV4}, nil
}
