package awschain

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/tier"
)

// mockAWS points STS and the metadata service at a local mock, and returns an empty ~/.aws.
func mockAWS(t *testing.T) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		const expiry = "2100-01-01T00:00:00Z"
		switch action := r.FormValue("Action"); {
		case strings.HasSuffix(r.FormValue("RoleArn"), "denied"):
			http.Error(w, "<ErrorResponse><Error><Code>AccessDenied</Code></Error></ErrorResponse>", http.StatusForbidden)
		case action != "":
			fmt.Fprintf(w, "<%[1]sResponse><%[1]sResult><Credentials><AccessKeyId>%[1]s</AccessKeyId><SecretAccessKey>s</SecretAccessKey>"+
				"<SessionToken>t</SessionToken><Expiration>%s</Expiration></Credentials></%[1]sResult></%[1]sResponse>", action, expiry)
		case strings.HasSuffix(r.URL.Path, "/role"):
			fmt.Fprintf(w, `{"Code":"Success","AccessKeyId":"instance","SecretAccessKey":"s","Expiration":%q}`, expiry)
		default: // The session token, or the list of roles.
			w.Header().Set("X-Aws-Ec2-Metadata-Token-Ttl-Seconds", "300")
			fmt.Fprint(w, "role")
		}
	}))
	t.Cleanup(server.Close)
	for _, entry := range os.Environ() {
		if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("AWS_ENDPOINT_URL_STS", server.URL)
	t.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", server.URL)
	require.NoError(t, os.Mkdir(filepath.Join(home, ".aws"), 0o700))
	return filepath.Join(home, ".aws")
}

func TestAWSChain(t *testing.T) {
	tier.Integration(t)
	const keys = "aws_access_key_id = static\naws_secret_access_key = canary\n"
	const role = "[profile base]\n" + keys + "[default]\nsource_profile = base\nrole_arn = arn:aws:iam::123456789012:role/"
	for name, test := range map[string]struct {
		config, profile    string
		onAWS, webIdentity bool
		id, problem        string
	}{
		"default profile":              {config: "[default]\n" + keys, id: "static"},
		"assumed role":                 {config: role + "ichor", id: "AssumeRole"},
		"refused role":                 {config: role + "denied", problem: `cannot get S3 credentials from the AWS profile "default"`},
		"unknown profile":              {profile: "typo", problem: `cannot load the AWS profile "typo"`},
		"broken process":               {config: "[default]\ncredential_process = echo canary", problem: "credential_process failed"},
		"web identity":                 {webIdentity: true, id: "AssumeRoleWithWebIdentity"},
		"instance role":                {onAWS: true, id: "instance"},
		"no instance role outside AWS": {problem: "no S3 credentials found"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := mockAWS(t)
			require.NoError(t, os.WriteFile(filepath.Join(dir, "config"), []byte(test.config), 0o600))
			t.Setenv("AWS_PROFILE", test.profile)
			if test.webIdentity {
				require.NoError(t, os.WriteFile(filepath.Join(dir, "token"), []byte("token"), 0o600))
				t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", filepath.Join(dir, "token"))
				t.Setenv("AWS_ROLE_ARN", "arn:aws:iam::123456789012:role/ichor")
			}
			chain := &Chain{OnAWS: test.onAWS}
			err := chain.Load()
			if err == nil {
				value, retrieveErr := chain.Retrieve()
				err = retrieveErr
				require.Equal(t, test.id, value.AccessKeyID, err)
			}
			if test.problem == "" {
				require.NoError(t, err)
				return
			}
			require.ErrorContains(t, err, test.problem)
			require.NotContains(t, err.Error(), "canary")
		})
	}
	t.Run("a renewed file is read again", func(t *testing.T) {
		file, chain := filepath.Join(mockAWS(t), "credentials"), &Chain{OnAWS: true}
		for _, step := range [][2]string{{keys, "static"}, {"", "static"}, {strings.Replace(keys, "static", "renewed", 1), "renewed"}} {
			require.NoError(t, os.WriteFile(file, []byte("[default]\n"+step[0]), 0o600))
			value, err := chain.Retrieve()
			require.NoError(t, err)
			require.Equal(t, step[1], value.AccessKeyID)
		}
	})
}
