package sealed

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"filippo.io/age"
	"filippo.io/age/agessh"
	"filippo.io/age/plugin"
	"golang.org/x/crypto/ssh"

	"ichor.maesh.dev/internal/file/boundedfile"
	"ichor.maesh.dev/internal/text/printable"
)

// Terminal unlocks keys that need a person: plugin identities and keys with a passphrase.
type Terminal struct {
	// Ask prompts for a value without echoing it.
	Ask func(prompt string) ([]byte, error)
	// Messages receives what plugins display.
	Messages io.Writer

	// loaded holds identities by file content, so that a command unlocks each once.
	loaded sync.Map
}

var terminal atomic.Pointer[Terminal]

// UseTerminal sets the terminal of this process. Without one, LoadIdentities rejects keys that
// need it.
func UseTerminal(t *Terminal) { terminal.Store(t) }

// load parses an identity file. t may be nil.
func (t *Terminal) load(name string, data []byte) ([]age.Identity, error) {
	if t == nil {
		return parseIdentities(name, data, nil)
	}
	parse := sync.OnceValues(func() ([]age.Identity, error) { return parseIdentities(name, data, t) })
	once, _ := t.loaded.LoadOrStore(sha256.Sum256(data), parse)
	return once.(func() ([]age.Identity, error))()
}

// pluginUI returns the callbacks for plugins. If t is nil, their requests fail.
func (t *Terminal) pluginUI() *plugin.ClientUI {
	if t == nil {
		return &plugin.ClientUI{}
	}
	display := func(name, message string) error {
		_, err := fmt.Fprintf(t.Messages, "age-plugin-%s: %s\n", name, printable.Text(message))
		return err
	}
	request := func(name, prompt string, _ bool) (string, error) {
		answer, err := t.Ask(fmt.Sprintf("age-plugin-%s: %s ", name, printable.Text(prompt)))
		if err != nil {
			_ = display(name, err.Error())
		}
		return string(answer), err
	}
	return &plugin.ClientUI{
		DisplayMessage: display,
		RequestValue:   request,
		Confirm: func(name, prompt, yes, _ string) (bool, error) {
			answer, err := request(name, fmt.Sprintf("%s [%s? y/N]", prompt, yes), false)
			return strings.EqualFold(answer, "y"), err
		},
		WaitTimer: func(name string) { _ = display(name, "waiting; the key may need a touch") },
	}
}

func (t *Terminal) passphrase(file string) ([]byte, error) {
	return t.Ask(fmt.Sprintf("passphrase of %s: ", printable.Text(file)))
}

// sshIdentity returns an identity that asks for the passphrase when a file needs the key.
func (t *Terminal) sshIdentity(name string, data []byte, public ssh.PublicKey) ([]age.Identity, error) {
	if public == nil { // Older key formats encrypt the public key too.
		text, err := boundedfile.Read(name + ".pub")
		if err == nil {
			public, _, _, _, err = ssh.ParseAuthorizedKey(text)
		}
		if err != nil {
			return nil, fmt.Errorf("cannot read the public key of %s: %w", name, err)
		}
	}
	identity, err := agessh.NewEncryptedSSHIdentity(public, data, func() ([]byte, error) { return t.passphrase(name) })
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return []age.Identity{&interactive{identity: identity}}, nil
}

// unlockFile decrypts an identity file that `age --passphrase` wrote.
func (t *Terminal) unlockFile(name string, data []byte) ([]byte, error) {
	passphrase, err := t.passphrase(name)
	if err != nil {
		return nil, fmt.Errorf("cannot ask for the passphrase of %s: %w", name, err)
	}
	identity, err := age.NewScryptIdentity(string(passphrase))
	if err == nil {
		data, err = (&Identities{identities: []age.Identity{identity}}).decrypt(data)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot decrypt %s with that passphrase", name)
	}
	return data, nil
}

var errLocked = errors.New("cannot use the key")

// interactive asks its identity once per file, and for one file at a time. It never retries after
// a failure, because wrong PINs lock a hardware token.
type interactive struct {
	identity age.Identity

	mu sync.Mutex
	// keys are file keys by header; nil if the file is for other recipients.
	keys   map[string][]byte
	failed error
}

func (i *interactive) Unwrap(stanzas []*age.Stanza) ([]byte, error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.failed != nil {
		return nil, i.failed
	}
	var header strings.Builder
	for _, stanza := range stanzas {
		fmt.Fprintf(&header, "%q", *stanza)
	}
	key, known := i.keys[header.String()]
	if !known {
		var err error
		if key, err = i.identity.Unwrap(stanzas); err != nil && !errors.Is(err, age.ErrIncorrectIdentity) {
			i.failed = fmt.Errorf("%w: %s", errLocked, printable.Text(err.Error()))
			return nil, i.failed
		}
		if i.keys == nil {
			i.keys = map[string][]byte{}
		}
		i.keys[header.String()] = key
	}
	if key == nil {
		return nil, age.ErrIncorrectIdentity
	}
	return slices.Clone(key), nil
}
