package sealed

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"filippo.io/age"
	"filippo.io/age/plugin"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/tier"
)

// TestMain makes the test binary act as age-plugin-pin: an X25519 key behind a PIN.
func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) != "age-plugin-pin" {
		os.Exit(m.Run())
	}
	p, _ := plugin.New("pin")
	p.HandleRecipient(func(data []byte) (age.Recipient, error) { return age.ParseX25519Recipient(string(data)) })
	p.HandleIdentity(func(data []byte) (age.Identity, error) {
		if pin, _ := p.RequestValue("PIN:", true); pin != "right" {
			return nil, errors.New("wrong PIN")
		}
		return age.ParseX25519Identity(string(data))
	})
	os.Exit(p.Main())
}

// checkProtectedKey expects the key to need one answer per command, right or wrong.
func checkProtectedKey(t *testing.T, identity, recipient string) {
	file := filepath.Join(t.TempDir(), "key")
	require.NoError(t, os.WriteFile(file, []byte(identity), 0o600))
	recipients, err := ParseRecipients("recipients.txt", []byte(recipient))
	require.NoError(t, err)
	encrypted, err := Seal(recipients, []byte("text"))
	require.NoError(t, err)
	_, err = LoadIdentities(file)
	require.Error(t, err, "without a terminal")

	t.Cleanup(func() { UseTerminal(nil) })
	for _, answer := range []string{"right", "wrong"} {
		prompts := 0
		UseTerminal(&Terminal{Messages: io.Discard, Ask: func(string) ([]byte, error) { prompts++; return []byte(answer), nil }})
		for range 3 {
			var plain []byte
			identities, err := LoadIdentities(file)
			if err == nil {
				plain, _, err = identities.Open("a.age", encrypted)
			}
			if answer == "wrong" {
				require.Regexp(t, "wrong PIN|pass", err)
				continue
			}
			require.NoError(t, err)
			require.Equal(t, "text", string(plain))
		}
		require.Equal(t, 1, prompts, answer)
	}
}

func TestTerminal_Plugin(t *testing.T) {
	tier.Integration(t)
	key, err := age.GenerateX25519Identity()
	require.NoError(t, err)
	recipient, bin := plugin.EncodeRecipient("pin", []byte(key.Recipient().String())), t.TempDir()
	t.Setenv("PATH", bin)
	recipients, err := ParseRecipients("recipients.txt", []byte(recipient))
	require.NoError(t, err)
	_, err = Seal(recipients, nil)
	require.ErrorContains(t, err, "age-plugin-pin")

	self, err := os.Executable()
	require.NoError(t, err)
	require.NoError(t, os.Symlink(self, filepath.Join(bin, "age-plugin-pin")))
	checkProtectedKey(t, plugin.EncodeIdentity("pin", []byte(key.String())), recipient)
}

func TestTerminal_SSHPassphrase(t *testing.T) {
	private, public := newSSHKey(t, "right")
	checkProtectedKey(t, private, public)
}

func TestTerminal_EncryptedIdentityFile(t *testing.T) {
	key, err := age.GenerateX25519Identity()
	require.NoError(t, err)
	passphrase, err := age.NewScryptRecipient("right")
	require.NoError(t, err)
	passphrase.SetWorkFactor(1)
	file, err := Seal([]Recipient{{Recipient: passphrase}}, []byte(key.String()))
	require.NoError(t, err)
	checkProtectedKey(t, string(file), key.Recipient().String())
}
