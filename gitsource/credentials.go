package gitsource

import (
	"cmp"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"strings"

	githttp "github.com/go-git/go-git/v5/plumbing/transport/http"
	"github.com/skeema/knownhosts"
	"golang.org/x/crypto/ssh"

	"ichor.maesh.dev/internal/file/userfile"
	"ichor.maesh.dev/internal/git/gitlocation"
	"ichor.maesh.dev/internal/text/printable"
)

// maxCredential bounds a file with a token, key, known hosts or certificates, in bytes.
const maxCredential = 1 << 20

// credentials are what one poll uses: the config's files as they were when it began.
type credentials struct {
	http githttp.AuthMethod
	// pool is nil for the system's certificates alone; ca is what was added to them.
	pool *x509.CertPool
	ca   []byte

	signer     ssh.Signer
	knownHosts *knownhosts.HostKeyDB

	// secrets are every string that no message may hold.
	secrets []string
}

// secret returns value, or else what parse finds in file.
func secret(what, value, file string, parse func([]byte) (string, error)) (string, error) {
	if value != "" || file == "" {
		return value, nil
	}
	data, err := readCredential(what, file)
	if err != nil {
		return "", err
	}
	text, err := parse(data)
	if err != nil {
		return "", fmt.Errorf("%s %s: %w", what, file, err)
	}
	if text == "" {
		return "", fmt.Errorf("%s %s is empty; fill it in; it is reloaded at the next poll", what, file)
	}
	return text, nil
}

func readCredential(what, file string) ([]byte, error) {
	opened, err := os.Open(file)
	if err == nil {
		defer func() { _ = opened.Close() }()
		var data []byte
		if data, err = io.ReadAll(io.LimitReader(opened, maxCredential+1)); err == nil {
			if len(data) > maxCredential {
				return nil, fmt.Errorf("%s %s is larger than 1 MiB; check the path", what, file)
			}
			return data, nil
		}
	}
	if pathError, ok := errors.AsType[*fs.PathError](err); ok {
		err = pathError.Err
	}
	return nil, fmt.Errorf("cannot read %s %s: %w; it is reloaded at the next poll", what, file, err)
}

func loadCredentials(c Config, l gitlocation.Location) (credentials, error) {
	switch l.Endpoint.Protocol {
	case gitlocation.HTTP, gitlocation.HTTPS:
		return httpCredentials(c, l)
	case gitlocation.SSH:
		return sshCredentials(c, l)
	}
	return credentials{}, nil
}

func httpCredentials(c Config, l gitlocation.Location) (credentials, error) {
	var out credentials
	token, err := secret("the Git token file", c.Token, c.TokenFile, userfile.Token)
	if err != nil {
		return out, err
	}
	password, err := secret("the Git password file", c.Password, c.PasswordFile, userfile.Secret)
	if err != nil {
		return out, err
	}
	username := c.Username
	if l.Username != "" && token == "" && password == "" {
		username, password = l.Username, l.Password
	}
	switch {
	case token != "" && c.Bearer:
		out.http = &githttp.TokenAuth{Token: token}
	case token != "":
		username = cmp.Or(username, tokenUser(l.Endpoint.Host, token))
		out.http = &githttp.BasicAuth{Username: username, Password: token}
	case username != "" || password != "":
		out.http = &githttp.BasicAuth{Username: username, Password: password}
	}
	for _, secret := range []string{token, password, l.Password} {
		out.hide(username, secret)
	}
	if l.Username != "" && l.Password == "" { // https://TOKEN@host/
		out.hide("", l.Username)
	}
	if c.CAFile == "" {
		return out, nil
	}
	if out.ca, err = readCredential("the CA file", c.CAFile); err != nil {
		return out, err
	}
	if out.pool, err = x509.SystemCertPool(); err != nil {
		out.pool = x509.NewCertPool()
	}
	if !out.pool.AppendCertsFromPEM(out.ca) {
		return out, fmt.Errorf("the CA file %s contains no PEM certificate; add the certificate of the Git server's CA", c.CAFile)
	}
	return out, nil
}

func sshCredentials(c Config, l gitlocation.Location) (credentials, error) {
	var out credentials
	if c.KnownHostsFile == "" {
		return out, fmt.Errorf("no known_hosts file is set, and unknown hosts are never trusted; get the host key "+
			"with \"ssh-keyscan %s\", compare it with the one that the server's operator publishes, and set --known-hosts", strings.Trim(l.Endpoint.Host, "[]"))
	}
	if c.SSHKeyFile == "" {
		return out, fmt.Errorf("no private key is set for %s; set --ssh-key", l.Shown)
	}
	passphrase, err := secret("the passphrase file", c.SSHPassphrase, c.SSHPassphraseFile, userfile.Secret)
	if err != nil {
		return out, err
	}
	out.hide("", passphrase)
	key, err := readCredential("the private key", c.SSHKeyFile)
	if err != nil {
		return out, err
	}
	if out.signer, err = parseKey(key, passphrase, c.SSHKeyFile); err != nil {
		return out, err
	}
	// Read first, so that a file which can't be opened is told apart from one with a bad line.
	if _, err := readCredential("the known_hosts file", c.KnownHostsFile); err != nil {
		return out, err
	}
	if out.knownHosts, err = knownhosts.NewDB(c.KnownHostsFile); err != nil {
		return out, fmt.Errorf("cannot parse the known_hosts file %s: %s; fix that line; it is reloaded at the next poll",
			c.KnownHostsFile, printable.Text(err.Error()))
	}
	return out, nil
}

func parseKey(key []byte, passphrase, file string) (ssh.Signer, error) {
	signer, err := ssh.ParsePrivateKey(key)
	var missing *ssh.PassphraseMissingError
	if !errors.As(err, &missing) {
		if err != nil {
			return nil, fmt.Errorf("%s contains no usable private key: %s; generate one with \"ssh-keygen -t ed25519\"", file, printable.Text(err.Error()))
		}
		return signer, nil
	}
	if passphrase == "" {
		return nil, fmt.Errorf("the private key %s needs a passphrase; set --ssh-passphrase-file", file)
	}
	if signer, err = ssh.ParsePrivateKeyWithPassphrase(key, []byte(passphrase)); err != nil {
		return nil, fmt.Errorf("wrong passphrase for the private key %s", file)
	}
	return signer, nil
}

// hide adds a secret, and the forms in which a server or a library may give it back.
func (c *credentials) hide(username, secret string) {
	if secret == "" {
		return
	}
	c.secrets = append(c.secrets, secret, url.PathEscape(secret), url.QueryEscape(secret),
		base64.StdEncoding.EncodeToString([]byte(username+":"+secret)), base64.StdEncoding.EncodeToString([]byte(secret)))
}

// scrub gives text of a server or library as one printable line without any secret.
func (c *credentials) scrub(text string) string {
	for _, secret := range c.secrets {
		text = strings.ReplaceAll(text, secret, "[redacted]")
	}
	return clipTo(printable.Text(strings.TrimSpace(text)), 300)
}

// tokenUser returns the user name that a host expects with a token. Bitbucket has one for Atlassian's
// API tokens, and another for its own access tokens.
func tokenUser(host, token string) string {
	switch {
	case !strings.EqualFold(host, "bitbucket.org"):
		return "x-access-token"
	case strings.HasPrefix(token, "ATAT"):
		return "x-bitbucket-api-token-auth"
	}
	return "x-token-auth"
}
