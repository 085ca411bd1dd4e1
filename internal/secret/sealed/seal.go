package sealed

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"filippo.io/age"
	"filippo.io/age/agessh"
	"filippo.io/age/armor"
	"filippo.io/age/plugin"
	"filippo.io/age/tag"

	"ichor.maesh.dev/internal/file/userfile"
	"ichor.maesh.dev/internal/helper/xslices"
)

// Recipient is one to whom a file is sealed, and the line that names it.
type Recipient struct {
	age.Recipient
	Text string
}

// Key returns the recipient's line without the comment that may follow an SSH key.
func (r Recipient) Key() string {
	fields := strings.Fields(r.Text)
	return strings.Join(fields[:min(2, len(fields))], " ")
}

// ParseRecipients reads recipients.txt: one age or SSH public key a line; empty lines and lines that begin with # are
// comments. name stands in errors for the file.
func ParseRecipients(name string, data []byte) ([]Recipient, error) {
	var recipients []Recipient
	lines, err := userfile.Lines(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	for _, line := range lines {
		recipient, err := parseRecipient(line.Text)
		if err != nil {
			return nil, fmt.Errorf("%s:%d: %w", name, line.Number, err)
		}
		recipients = append(recipients, Recipient{Recipient: recipient, Text: line.Text})
	}
	if len(recipients) == 0 {
		return nil, fmt.Errorf("%s lists no recipients; add one age public key (age1...) per line", name)
	}
	return recipients, nil
}

// parseRecipient doesn't quote the line: someone may have pasted the private half.
func parseRecipient(line string) (age.Recipient, error) {
	switch {
	case strings.HasPrefix(strings.ToUpper(line), "AGE-SECRET-KEY-"):
		return nil, errors.New("this is a secret key, so replace it now; recipients are public keys (age-keygen -y " +
			"prints yours)")
	case isSSH(line):
		recipient, err := agessh.ParseRecipient(line)
		if err != nil {
			return nil, errors.New("not an SSH public key that age supports (ssh-ed25519 or ssh-rsa)")
		}
		return recipient, nil
	}
	recipients, err := age.ParseRecipients(strings.NewReader(line))
	if err == nil && len(recipients) == 1 {
		return recipients[0], nil
	}
	if recipient, err := tag.ParseRecipient(line); err == nil {
		return recipient, nil
	}
	if recipient, err := plugin.NewRecipient(line, terminal.Load().pluginUI()); err == nil {
		return recipient, nil
	}
	return nil, errors.New("not an age recipient; expected age1... or an SSH public key")
}

// Seal gives data sealed to recipients as an armored age file.
func Seal(recipients []Recipient, data []byte) ([]byte, error) {
	if len(recipients) == 0 {
		return nil, errors.New("encryption needs at least one recipient")
	}
	to := xslices.Map(recipients, func(recipient Recipient) age.Recipient { return recipient.Recipient })
	var out bytes.Buffer
	armored := armor.NewWriter(&out)
	sealing, err := age.Encrypt(armored, to...)
	if err != nil {
		return nil, fmt.Errorf("cannot encrypt: %w", err)
	}
	if _, err := io.Copy(sealing, bytes.NewReader(data)); err != nil {
		return nil, fmt.Errorf("cannot encrypt: %w", err)
	}
	if err := sealing.Close(); err != nil {
		return nil, fmt.Errorf("cannot encrypt: %w", err)
	}
	if err := armored.Close(); err != nil {
		return nil, fmt.Errorf("cannot encrypt: %w", err)
	}
	return out.Bytes(), nil
}
