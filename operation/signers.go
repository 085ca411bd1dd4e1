package operation

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"

	"ichor.maesh.dev/internal/file/userfile"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/internal/yaml/yamllimit"
)

// maxSignersSize bounds the files of allowed and of revoked signers.
const maxSignersSize = 4 << 20

// AllowedSigners defines who may sign what. It uses OpenSSH's format (ssh-keygen(1), ALLOWED
// SIGNERS), with these differences:
//   - A line without namespaces= allows commits but not operations.
//   - A time without Z is in UTC.
//   - An invalid line invalidates the whole file.
type AllowedSigners struct {
	lines   []signerLine
	revoked map[string]int // the lines of the revoked keys by their wire form
	digest  string
}

// signerLine is one line of the file.
type signerLine struct {
	number     int
	principals string
	key        ssh.PublicKey
	options
}

// ParseAllowedSigners parses an allowed signers file. The name is used in errors.
func ParseAllowedSigners(name string, data []byte) (*AllowedSigners, error) {
	signers := &AllowedSigners{digest: Digest(data)}
	err := eachLine(name, data, func(number int, text string) error {
		line, err := parseSigner(text)
		if err != nil {
			return err
		}
		line.number = number
		signers.lines = append(signers.lines, line)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return signers, nil
}

// Revoke revokes the keys in data, one per line, and the certificates that they issued. It must be
// called before s is used. The name is used in errors.
func (s *AllowedSigners) Revoke(name string, data []byte) error {
	if bytes.HasPrefix(data, []byte("SSHKRL\n\x00")) {
		return fmt.Errorf("%s is a binary revocation list (KRL), which is not supported; list the revoked public "+
			"keys in a text file, one per line", name)
	}
	if s.revoked == nil {
		s.revoked = map[string]int{}
	}
	s.digest = Digest([]byte(s.digest + Digest(data)))
	return eachLine(name, data, func(number int, text string) error {
		key, err := parseKey(text)
		if err == nil {
			s.revoked[string(key.Marshal())] = number
		}
		return err
	})
}

// Digest identifies the contents of the allowed and revoked signers files. It is empty if s is nil.
func (s *AllowedSigners) Digest() string {
	if s == nil {
		return ""
	}
	return s.digest
}

// eachLine visits the lines that aren't empty or comments.
func eachLine(name string, data []byte, visit func(number int, text string) error) error {
	if len(data) > maxSignersSize {
		return fmt.Errorf("%s has %d bytes, and the limit is %d", name, len(data), maxSignersSize)
	}
	lines, err := userfile.Lines(data)
	if mistake, ok := errors.AsType[*yamllimit.Error](err); ok {
		return fmt.Errorf("%s:%d: %s", name, mistake.Line, mistake.Message)
	}
	for _, line := range lines {
		if err := visit(line.Number, line.Text); err != nil {
			return fmt.Errorf("%s:%d: %w", name, line.Number, err)
		}
	}
	return nil
}

// parseSigner reads a line: principals, options if there are any, the key, a comment.
func parseSigner(text string) (signerLine, error) {
	line := signerLine{}
	principals, rest, err := cutPrincipals(text)
	if err != nil {
		return line, err
	}
	line.principals = principals
	rest = strings.TrimLeft(rest, " \t")
	if first := firstField(rest); !looksLikeKeyType(first) && rest != "" {
		if looksLikeKeyType(principals) && strings.HasPrefix(first, "AAAA") { // A .pub file was pasted as it is.
			return line, errors.New(`the line starts with the key; put a name and its rights first, as in ` +
				`alice@example.com namespaces="ichor-operation@prod" ssh-ed25519 AAAA`)
		}
		var text string
		if text, rest, err = cutOptions(rest); err != nil {
			return line, err
		}
		if line.options, err = parseOptions(text); err != nil {
			return line, err
		}
	}
	line.key, err = parseKey(rest)
	return line, err
}

// cutPrincipals takes the principals from the beginning of a line. They may stand in quotes.
func cutPrincipals(text string) (principals, rest string, err error) {
	if quoted, ok := strings.CutPrefix(text, `"`); ok {
		if principals, rest, ok = strings.Cut(quoted, `"`); !ok {
			return "", "", errors.New("the principals have an unclosed quote")
		}
		if rest != "" && rest[0] != ' ' && rest[0] != '\t' {
			return "", "", errors.New("a space is missing after the quoted principals")
		}
	} else {
		principals = firstField(text)
		rest = text[len(principals):]
	}
	for _, one := range strings.Split(principals, ",") {
		if one == "" || one == "!" {
			return "", "", errors.New("a principal is empty; separate principals with single commas, such as " +
				"alice@example.com,bob@example.com")
		}
	}
	if strings.ContainsRune(principals, '"') {
		return "", "", errors.New("the principals contain a quote; quote the whole list, or none of it")
	}
	return principals, rest, nil
}

func firstField(text string) string {
	if end := strings.IndexAny(text, " \t"); end >= 0 {
		return text[:end]
	}
	return text
}

// looksLikeKeyType tells a key from options, so that a key of an unknown type is called what it is.
func looksLikeKeyType(word string) bool {
	return isKeyType(word) || strings.HasPrefix(word, "ssh-") || strings.HasPrefix(word, "ecdsa-") || strings.HasPrefix(word, "sk-") ||
		strings.Contains(word, "-cert-v0")
}

// parseKey reads a public key as it stands in an authorized_keys file, without options.
func parseKey(text string) (ssh.PublicKey, error) {
	fields := strings.Fields(text)
	if len(fields) < 2 {
		return nil, errors.New("the key is missing; a line has principals, any options, and a public key as in id_ed25519.pub")
	}
	shown := printable.Text(fields[0])
	switch {
	case strings.Contains(fields[0], "-cert-v0"):
		return nil, fmt.Errorf("%s is a certificate; list the key itself, or the CA's key with the option cert-authority", shown)
	case !isKeyType(fields[0]):
		return nil, fmt.Errorf("the key type %q cannot sign operations; the supported types are %s", shown, strings.Join(keyTypes(), ", "))
	}
	blob, err := base64.StdEncoding.Strict().DecodeString(fields[1])
	if err != nil {
		return nil, fmt.Errorf("the %s key is not valid base64; copy the whole line from the .pub file", shown)
	}
	key, err := ssh.ParsePublicKey(blob)
	if err != nil {
		return nil, fmt.Errorf("cannot parse the %s key; copy the whole line from the .pub file", shown)
	}
	if key.Type() != fields[0] {
		return nil, fmt.Errorf("the line declares the type %s, but the key is %s; copy the whole line from the .pub file", shown, printable.Text(key.Type()))
	}
	return key, nil
}

// Right is the permission that one line grants on one cluster.
type Right struct {
	Cluster string
	// Line, Principals and Fingerprint identify the line and its key. Authority means that the key
	// is a CA and the permission applies to its certificates.
	Line        int
	Principals  string
	Fingerprint string
	Authority   bool
	// Operations and Overrides report which namespaces are allowed.
	Operations, Overrides bool
	// From and Until are the validity period. A zero time means no limit.
	From, Until time.Time
}

// Rights returns the permissions on the given clusters, in cluster and line order. It omits revoked
// keys, weak keys and lines that allow nothing.
func (s *AllowedSigners) Rights(clusters ...string) []Right {
	var rights []Right
	for _, cluster := range clusters {
		for _, line := range s.lines {
			right := Right{Cluster: cluster, Line: line.number, Principals: printable.Text(line.principals),
				Fingerprint: ssh.FingerprintSHA256(line.key), Authority: line.authority,
				Operations: line.allows(Namespace(cluster)), Overrides: line.allows(overrideNamespace(cluster)),
				From: line.after, Until: line.before}
			_, revoked := s.revoked[string(line.key.Marshal())]
			if (right.Operations || right.Overrides) && !revoked && strongKey("", line.key) == nil {
				rights = append(rights, right)
			}
		}
	}
	return rights
}

// String describes the permission.
func (r Right) String() string {
	who := fmt.Sprintf("%s (%s, line %d)", r.Principals, r.Fingerprint, r.Line)
	if r.Authority {
		who = fmt.Sprintf("%s with a certificate from %s (line %d)", r.Principals, r.Fingerprint, r.Line)
	}
	what := "operations and overrides (wipes and restores)"
	switch {
	case !r.Overrides:
		what = "operations but not overrides"
	case !r.Operations:
		what = "operations and overrides (in the override namespace only)"
	}
	return fmt.Sprintf("%s may sign %s on %s%s", who, what, r.Cluster, during(r.From, r.Until))
}

// Powerless returns, in line order, an explanation for each line that grants no permission on any
// of the clusters.
func (s *AllowedSigners) Powerless(clusters ...string) []string {
	var lines []string
	for _, line := range s.lines {
		may := false
		for _, cluster := range clusters {
			may = may || line.allows(Namespace(cluster)) || line.allows(overrideNamespace(cluster))
		}
		_, revoked := s.revoked[string(line.key.Marshal())]
		why := ""
		switch refusal := strongKey("its key", line.key); {
		case revoked:
			why = "its key is revoked"
		case refusal != nil:
			why = refusal.Error()
		case !line.hasNamespaces:
			why = `it has no namespaces=, which allows commits but not operations; add namespaces="ichor-operation@<cluster>"`
		case !may:
			why = fmt.Sprintf("its namespaces=%q match neither ichor-operation@ nor ichor-override@ of these clusters", printable.Text(line.namespaces))
		}
		if why != "" {
			lines = append(lines, fmt.Sprintf("line %d (%s, %s) grants no permissions: %s", line.number, printable.Text(line.principals), ssh.FingerprintSHA256(line.key), why))
		}
	}
	return lines
}
