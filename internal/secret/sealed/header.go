package sealed

import (
	"errors"
	"slices"
	"strings"

	"filippo.io/age"
)

// fileKeySize is the size of the key that age wraps for each recipient, in bytes.
const fileKeySize = 16

// Header is what an encrypted file reveals about its recipients. It does not identify age keys.
type Header struct {
	Recipients int
	// sshKeys are the short fingerprints of the SSH recipients, sorted.
	sshKeys []string
}

// ReadHeader reads the header of an encrypted file. It needs no identity.
func ReadHeader(data []byte) (Header, error) {
	reader := &headerReader{}
	_, err := (&Identities{identities: []age.Identity{reader}}).decrypt(data)
	if errors.Is(err, ErrOtherRecipients) {
		return headerOf(reader.stanzas), nil
	}
	return Header{}, err
}

// CountRecipients returns the number of recipients that data is encrypted for.
func CountRecipients(data []byte) (int, error) {
	header, err := ReadHeader(data)
	return header.Recipients, err
}

// Matches reports whether encrypting for recipients could have written the header.
func (h Header) Matches(recipients []Recipient) bool {
	var stanzas []*age.Stanza
	for _, recipient := range recipients {
		if !isSSH(recipient.Text) {
			continue
		}
		wrapped, err := recipient.Wrap(make([]byte, fileKeySize))
		if err != nil {
			return false
		}
		stanzas = append(stanzas, wrapped...)
	}
	return h.Recipients == len(recipients) && slices.Equal(h.sshKeys, headerOf(stanzas).sshKeys)
}

// isSSH accepts a public key or the type of a stanza.
func isSSH(text string) bool { return strings.HasPrefix(text, "ssh-") }

func headerOf(stanzas []*age.Stanza) Header {
	var header Header
	for _, stanza := range stanzas {
		if strings.HasSuffix(stanza.Type, "-grease") { // Some programs add a stanza that is for nobody.
			continue
		}
		header.Recipients++
		if isSSH(stanza.Type) && len(stanza.Args) > 0 {
			header.sshKeys = append(header.sshKeys, stanza.Args[0])
		}
	}
	slices.Sort(header.sshKeys)
	return header
}

// headerReader is an identity that decrypts nothing, and keeps the stanzas that it is offered.
type headerReader struct{ stanzas []*age.Stanza }

func (r *headerReader) Unwrap(stanzas []*age.Stanza) ([]byte, error) {
	r.stanzas = stanzas
	return nil, age.ErrIncorrectIdentity
}
