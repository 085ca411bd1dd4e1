// Package schematic computes the IDs of Image Factory schematics without contacting a factory.
package schematic

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"path"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/file/userfile"
	"ichor.maesh.dev/internal/yaml/yamllimit"
)

// MaxSize is the size limit of a schematic file in bytes.
const MaxSize = 256 << 10

// document is the factory's format. The order of the fields and each omitempty affect the ID.
type document struct {
	Owner         string        `yaml:"owner,omitempty"`
	Overlay       overlay       `yaml:"overlay,omitempty"`
	Customization customization `yaml:"customization"`
}

type overlay struct {
	Image   string         `yaml:"image"`
	Name    string         `yaml:"name"`
	Options map[string]any `yaml:"options,omitempty"`
}

type customization struct {
	Config     string   `yaml:"embeddedMachineConfiguration,omitempty"`
	KernelArgs []string `yaml:"extraKernelArgs,omitempty"`
	Meta       []struct {
		Key   uint8  `yaml:"key"`
		Value string `yaml:"value"`
	} `yaml:"meta,omitempty"`
	Extensions struct {
		Official []string `yaml:"officialExtensions,omitempty"`
	} `yaml:"systemExtensions,omitempty"`
	Bootloader string `yaml:"bootloader,omitempty"`
	SecureBoot struct {
		EnrollKeys string `yaml:"enrollKeys,omitempty"`
		WellKnown  bool   `yaml:"includeWellKnownCertificates,omitempty"`
	} `yaml:"secureboot,omitempty"`
	DiskImage struct {
		SectorSize uint `yaml:"sectorSize,omitempty"`
	} `yaml:"diskImage,omitempty"`
}

// IsID reports whether text has the form of a schematic ID.
func IsID(text string) bool { return len(text) == 64 && strings.Trim(text, "0123456789abcdef") == "" }

// SplitImage separates a trailing schematic ID from an image name.
func SplitImage(image string) (repository, id string) {
	if IsID(path.Base(image)) {
		return path.Dir(image), path.Base(image)
	}
	return image, ""
}

// ID returns the SHA-256 of the re-encoded schematic, so comments and layout do not affect it.
func ID(data []byte) (string, error) {
	encoded, err := normalize(data)
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("%x", sha256.Sum256(encoded)), nil
}

// Contents is what a schematic adds to Talos.
type Contents struct {
	Extensions, KernelArgs []string
	// Config is the embedded machine config.
	Config string
	// Rest is equal for schematics that differ in nothing but extensions and kernel arguments.
	Rest string
}

// Read returns the contents of a schematic. They are empty if it is invalid or nil.
func Read(data []byte) Contents {
	var doc document
	if encoded, err := normalize(data); err == nil {
		_ = yaml.Unmarshal(encoded, &doc) // It was just encoded.
	}
	c := &doc.Customization
	found := Contents{Extensions: c.Extensions.Official, KernelArgs: c.KernelArgs, Config: c.Config}
	c.Extensions.Official, c.KernelArgs = nil, nil
	found.Rest = fmt.Sprint(doc)
	return found
}

// goType matches the Go types in the decoder's errors, which mean nothing to a user.
var goType = regexp.MustCompile(` (in type|into) (\[\])?(struct|schematic\.)[^\n;]*(;[^\n]*\})?`)

// decodeError returns the decoder's error without Go types, and without keys that may be values.
func decodeError(data []byte, err error) error {
	text := err.Error()
	for document, failed := range userfile.Documents(data) {
		if failed != nil {
			return failed
		}
		for _, key := range userfile.ValueKeys(document) {
			text = strings.ReplaceAll(text, "field "+key+" not found", "unknown field")
		}
	}
	advice := ""
	if text != err.Error() {
		advice = userfile.HiddenKeyAdvice
	}
	return errors.New(strings.Join(strings.Fields(goType.ReplaceAllString(text, "")), " ") + advice)
}

func normalize(data []byte) ([]byte, error) {
	if len(data) > MaxSize {
		return nil, fmt.Errorf("it is larger than %d bytes", MaxSize)
	}
	if err := yamllimit.Check(data); err != nil {
		return nil, err
	}
	decoder := yaml.NewDecoder(bytes.NewReader(data))
	decoder.KnownFields(true)
	var doc *document
	switch err := decoder.Decode(&doc); {
	case errors.Is(err, io.EOF), err == nil && doc == nil:
		return nil, errors.New("it is empty; write 'customization: {}' for no customization")
	case err != nil:
		return nil, decodeError(data, err)
	}
	if err := decoder.Decode(new(yaml.Node)); !errors.Is(err, io.EOF) {
		return nil, errors.New("it has more than one YAML document, and a factory reads only the first")
	}
	switch bootloader := &doc.Customization.Bootloader; *bootloader {
	case "none":
		*bootloader = "" // The factory omits its default.
	case "", "dual-boot", "sd-boot", "grub":
	default:
		return nil, errors.New("customization.bootloader must be none, dual-boot, sd-boot or grub")
	}
	return yaml.Marshal(doc)
}
