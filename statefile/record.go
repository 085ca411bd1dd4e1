package statefile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

// recordFormat names the envelope of every sealed object.
const recordFormat = "ichor.maesh.dev/record/v1"

// maxGeneration keeps generations exact in every JSON reader.
const maxGeneration = 1 << 53

// Errors from reading and writing records.
var (
	// ErrNewerSchema means that a newer release wrote the record. It is not parsed further and is
	// never rewritten.
	ErrNewerSchema = errors.New("written by a newer ichor")
	// ErrNoSealer means that records cannot be authenticated or written because the cluster's
	// secrets bundle is unavailable.
	ErrNoSealer = errors.New("cannot write without the cluster's secrets bundle, which authenticates the records; " +
		"give the agent an identity that decrypts it (--age-identity)")
)

// StateForgedError reports a record that was not written by a holder of the cluster's secrets
// bundle.
type StateForgedError struct {
	Key string
	Why string
}

func (e *StateForgedError) Error() string {
	return fmt.Sprintf("%s: %s: it was written without this cluster's secrets bundle, or with a different one; "+
		"if a commit has changed the bundle, revert it; otherwise check who can write to the bucket, then restore a good version", e.Key, e.Why)
}

// Record is the envelope of a state, marker, index or audit event. Its MAC authenticates it, and
// its nonce identifies the write.
type Record struct {
	Key        string
	Generation uint64
	Nonce      string
	// Content is the exact JSON that the MAC covers.
	Content json.RawMessage
	// Checked reports whether the MAC was verified. It is false if no key was available.
	Checked bool
	// migrated is set for a state whose Content has an earlier format.
	migrated bool
}

type recordHeader struct {
	Format     string `json:"format"`
	Key        string `json:"key"`
	Generation uint64 `json:"generation"`
	Nonce      string `json:"nonce"`
	Seal       string `json:"seal"`
}

type recordFile struct {
	recordHeader
	Content json.RawMessage `json:"content"`
}

// EncodeRecord returns an authenticated record as a two-line JSON document, with content on the
// second line. The content must be single-line JSON.
func EncodeRecord(sealer *Sealer, key string, generation uint64, nonce string, content []byte) ([]byte, error) {
	if sealer == nil {
		return nil, ErrNoSealer
	}
	if !json.Valid(content) || bytes.ContainsAny(content, "\n\r") {
		return nil, fmt.Errorf("authenticating %s: the content is not single-line JSON", key)
	}
	if generation == 0 || generation > maxGeneration {
		return nil, fmt.Errorf("authenticating %s: generation %d is out of range", key, generation)
	}
	header, err := json.Marshal(recordHeader{
		Format: recordFormat, Key: key, Generation: generation, Nonce: nonce,
		Seal: sealer.Seal(key, generation, nonce, content),
	})
	if err != nil {
		return nil, fmt.Errorf("authenticating %s: %w", key, err)
	}
	var out bytes.Buffer
	out.Write(bytes.TrimSuffix(header, []byte("}")))
	out.WriteString(",\n\"content\":")
	out.Write(content)
	out.WriteString("}\n")
	return out.Bytes(), nil
}

// DecodeRecord parses the object stored at key. It returns a [*StateForgedError] if the record is
// malformed, belongs to another key or has an invalid MAC. If sealer is nil, the MAC is not
// verified: Checked is false and the record must only be displayed.
func DecodeRecord(sealer *Sealer, key string, data []byte) (*Record, error) {
	var file recordFile
	if err := decodeStrict(data, &file); err != nil {
		if newer := newerFormat(data); newer != "" {
			return nil, fmt.Errorf("%s has format %q: %w; this ichor supports %s", key, newer, ErrNewerSchema, recordFormat)
		}
		return nil, &StateForgedError{Key: key, Why: "it is not a valid record: " + err.Error()}
	}
	switch {
	case file.Format != recordFormat:
		if newer := newerFormat(data); newer != "" {
			return nil, fmt.Errorf("%s has format %q: %w; this ichor supports %s", key, newer, ErrNewerSchema, recordFormat)
		}
		return nil, &StateForgedError{Key: key, Why: fmt.Sprintf("it has the unknown format %.60q", file.Format)}
	case file.Key != key:
		return nil, &StateForgedError{Key: key, Why: fmt.Sprintf("it was written for the key %.120q", file.Key)}
	case file.Generation == 0 || file.Generation > maxGeneration:
		return nil, &StateForgedError{Key: key, Why: "its generation is out of range"}
	case len(file.Content) == 0:
		return nil, &StateForgedError{Key: key, Why: "it has no content"}
	}
	record := &Record{Key: key, Generation: file.Generation, Nonce: file.Nonce, Content: file.Content}
	if sealer == nil {
		return record, nil
	}
	if !sealer.Check(file.Seal, key, file.Generation, file.Nonce, file.Content) {
		return nil, &StateForgedError{Key: key, Why: "it failed the integrity check"}
	}
	record.Checked = true
	return record, nil
}

// newerFormat gives the format of a record of a later version, or "".
func newerFormat(data []byte) string {
	var probe struct {
		Format string `json:"format"`
	}
	if json.Unmarshal(data, &probe) != nil {
		return ""
	}
	var version int
	if n, err := fmt.Sscanf(probe.Format, "ichor.maesh.dev/record/v%d", &version); n == 1 && err == nil && version > 1 && version < 1000 {
		return fmt.Sprintf("ichor.maesh.dev/record/v%d", version)
	}
	return ""
}

// decodeStrict decodes one JSON value, refusing unknown fields and anything after it.
func decodeStrict(data []byte, into any) error {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(into); err != nil {
		return err
	}
	if _, err := decoder.Token(); !errors.Is(err, io.EOF) {
		return errors.New("unexpected data after the JSON value")
	}
	return nil
}
