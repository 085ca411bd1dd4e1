package sealed

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"sync"

	"filippo.io/age"
	"filippo.io/age/agessh"
	"filippo.io/age/armor"
	"filippo.io/age/plugin"
	"golang.org/x/crypto/ssh"

	"ichor.maesh.dev/internal/file/userfile"
	"ichor.maesh.dev/internal/text/plural"
)

// Limits of what is read: no sealed file of a fleet repository comes near them.
const (
	maxPlaintext = 16 << 20
	maxIdentity  = 1 << 20
)

// ErrNoIdentity is returned when sealed data is met and no identity was given.
var ErrNoIdentity = errors.New("no age identity was given (--age-identity FILE)")

// ErrOtherRecipients is returned when none of the identities opens sealed data.
var ErrOtherRecipients = errors.New("it is encrypted to other recipients; use one of their identities, or have one " +
	"of them add your key to recipients.txt and re-encrypt it" + ifLost)

// ifLost ends the messages that a user sees after losing an identity.
const ifLost = "; if every identity is lost, see docs/security.md#a-lost-identity"

// LacksIdentity reports whether a file could not be decrypted only because its identity was not given.
func LacksIdentity(err error) bool {
	return errors.Is(err, ErrNoIdentity) || errors.Is(err, ErrOtherRecipients)
}

// These errors mark a failure that a file which cannot be decrypted could resolve.
var (
	ErrMayDelete   = errors.New("an encrypted patch may delete the conflicting document")
	ErrMayOverride = errors.New("an encrypted patch may replace the value")
	ErrMayComplete = errors.New("an encrypted patch may supply what is missing")
)

const intro = "age-encryption.org/"

// IsSealed says whether data is an age file, binary or armored.
func IsSealed(data []byte) bool {
	trimmed := bytes.TrimLeft(data, " \t\r\n")
	return bytes.HasPrefix(data, []byte(intro)) || bytes.HasPrefix(trimmed, []byte(armor.Header))
}

// Identities are the keys that open sealed files, and the memory of what was in them. A nil *Identities opens plain data
// only. Safe for use by many goroutines.
type Identities struct {
	identities []age.Identity
	// unwrapping lets one file at a time use the identities, which may ask for a passphrase or a PIN.
	unwrapping sync.Mutex
	// searched has the SHA-256 digests of the texts whose values are remembered.
	searched sync.Map

	mu     sync.Mutex
	known  map[openedValue]bool
	values []openedValue // in the order in which they were seen
}

// LoadIdentities reads age identities from files: age-keygen's format (several keys a file) or an SSH private key.
func LoadIdentities(files ...string) (*Identities, error) {
	all := &Identities{}
	for _, file := range files {
		data, err := readBounded(file, maxIdentity)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("cannot read the age identity: %w%s", err, ifLost)
		}
		if err != nil {
			return nil, fmt.Errorf("cannot read the age identity: %w", err)
		}
		found, err := terminal.Load().load(file, data)
		if err != nil {
			return nil, err
		}
		all.identities = append(all.identities, found...)
	}
	return all, nil
}

// ParseIdentities reads age identities from data; name stands in errors for where it came from.
func ParseIdentities(name string, data []byte) (*Identities, error) {
	found, err := parseIdentities(name, data, nil)
	if err != nil {
		return nil, err
	}
	return &Identities{identities: found}, nil
}

func readBounded(file string, limit int64) ([]byte, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, limit+1))
	if err != nil {
		return nil, err
	}
	if int64(len(data)) > limit {
		return nil, fmt.Errorf("%s is larger than %d bytes, too large for a key", file, limit)
	}
	return data, nil
}

// parseIdentities never puts the parser's own words into an error where they could quote a key.
func parseIdentities(name string, data []byte, t *Terminal) ([]age.Identity, error) {
	if IsSealed(data) && t != nil {
		var err error
		if data, err = t.unlockFile(name, data); err != nil {
			return nil, err
		}
	}
	if IsSealed(data) {
		return nil, fmt.Errorf("%s is protected by a passphrase, and this command cannot prompt for it; use a "+
			"decrypted identity (age -d %s > FILE)", name, name)
	}
	if bytes.Contains(data, []byte("-----BEGIN")) {
		identity, err := agessh.ParseIdentity(data)
		if err == nil {
			return []age.Identity{identity}, nil
		}
		if locked, ok := errors.AsType[*ssh.PassphraseMissingError](err); ok {
			if t != nil {
				return t.sshIdentity(name, data, locked.PublicKey)
			}
			return nil, fmt.Errorf("%s is an SSH key protected by a passphrase, and this command cannot prompt for "+
				"it; use a key without one, or an age identity", name)
		}
		return nil, fmt.Errorf("%s is not an SSH private key that age supports (ed25519 or RSA)", name)
	}
	var identities []age.Identity
	lines, err := userfile.Lines(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	for _, entry := range lines {
		number, line := entry.Number, entry.Text
		if identity, err := plugin.NewIdentity(line, t.pluginUI()); err == nil {
			if t == nil {
				return nil, fmt.Errorf("%s: line %d needs age-plugin-%s, and only interactive commands run plugins; give the agent its own key from age-keygen", name, number, identity.Name())
			}
			identities = append(identities, &interactive{identity: identity})
			continue
		}
		parsed, err := age.ParseIdentities(strings.NewReader(line))
		if err != nil {
			return nil, fmt.Errorf("%s: line %d is not an age identity (AGE-SECRET-KEY-1...)", name, number)
		}
		identities = append(identities, parsed...)
	}
	if len(identities) == 0 {
		return nil, fmt.Errorf("%s contains no age identity (AGE-SECRET-KEY-1... or an SSH private key)", name)
	}
	return identities, nil
}

// Len is how many identities there are.
func (i *Identities) Len() int {
	if i == nil {
		return 0
	}
	return len(i.identities)
}

// Open gives the plaintext of sealed data, and plain data as it is. The second result says whether it was sealed.
// Values of what was sealed are remembered (Values).
func (i *Identities) Open(name string, data []byte) (plain []byte, wasSealed bool, err error) {
	if !IsSealed(data) {
		return data, false, nil
	}
	if plain, err = i.Decrypt(name, data); err == nil {
		i.Remember(plain)
	}
	return plain, true, err
}

// Decrypt is Open for encrypted data of which only a part is secret. The caller must pass that part
// to Remember.
func (i *Identities) Decrypt(name string, data []byte) ([]byte, error) {
	if i.Len() == 0 {
		return nil, fmt.Errorf("cannot decrypt %s: %w", name, ErrNoIdentity)
	}
	plain, err := i.decrypt(data)
	if err != nil {
		return nil, fmt.Errorf("cannot decrypt %s with the %s given: %w", name, plural.Of(i.Len(), "identity", "identities"), err)
	}
	return plain, nil
}

func (i *Identities) decrypt(data []byte) ([]byte, error) {
	var source io.Reader = bytes.NewReader(data)
	if !bytes.HasPrefix(data, []byte(intro)) {
		source = armor.NewReader(source)
	}
	i.unwrapping.Lock()
	opened, err := age.Decrypt(source, i.identities...)
	i.unwrapping.Unlock()
	if err != nil {
		if errors.Is(err, errLocked) {
			return nil, err
		}
		if _, ok := errors.AsType[*age.NoIdentityMatchError](err); ok {
			return nil, ErrOtherRecipients
		}
		return nil, errors.New("it is corrupt or not an age file")
	}
	plain, err := io.ReadAll(io.LimitReader(opened, maxPlaintext+1))
	if err != nil {
		return nil, errors.New("it is corrupt or truncated")
	}
	if len(plain) > maxPlaintext {
		return nil, fmt.Errorf("it decrypts to more than %d MiB", maxPlaintext>>20)
	}
	return plain, nil
}
