package main

import (
	"bytes"
	"crypto/ed25519"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"
	"unicode/utf16"

	"filippo.io/age"
	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/userconfig"
	"ichor.maesh.dev/cmd/ichor/internal/command/agentcmd"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/schema/initialmanifest"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/validate"
	"ichor.maesh.dev/web"
)

// userFile is a kind of file with two entries: documents in YAML, and lines otherwise.
type userFile struct {
	first, second string
	// value is a string in the first document that has a line of its own.
	value string
	// read returns what the program understands, which contains want.
	read func(t *testing.T, file string, data []byte) (string, error)
	want []string
}

func asUTF16(order binary.AppendByteOrder, text string) string {
	var data []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		data = order.AppendUint16(data, unit)
	}
	return string(data)
}

// TestUserFiles runs every kind of file through every variant. Each is read like the plain file, or
// refused with its name, a line and the cause.
func TestUserFiles(t *testing.T) {
	const (
		both = iota
		onlyYAML
		onlyLists
	)
	joined := func(f userFile, between string) string {
		if f.value != "" {
			return f.first + "---\n" + between + f.second
		}
		return f.first + between + f.second
	}
	plain := func(f userFile) string { return joined(f, "") }
	replace := func(old, with string) func(userFile) string {
		return func(f userFile) string { return strings.ReplaceAll(plain(f), old, with) }
	}
	prefix := func(with string) func(userFile) string {
		return func(f userFile) string { return strings.Replace(plain(f), ": "+f.value, ": "+with+f.value, 1) }
	}
	variants := []struct {
		name    string
		applies int
		text    func(userFile) string
		refusal string
	}{
		{"CRLF", both, replace("\n", "\r\n"), ""},
		{"byte order mark", both, func(f userFile) string { return "\ufeff" + plain(f) }, ""},
		{"no final line feed", both, func(f userFile) string { return strings.TrimSuffix(plain(f), "\n") }, ""},
		{"comment lines", both, func(f userFile) string { return "# Zoë's file\n\n" + joined(f, "\n# the second\n") }, ""},
		{"comments after values", both, replace("\n", " # a note\n"), ""},
		{"CR", both, func(f userFile) string { return "# a note\r" + replace("\n", "\r")(f) }, "unsupported line break"},
		{"line separator", both, func(f userFile) string { return "# a note\u2028" + plain(f) }, "unsupported line break"},
		{"UTF-16LE", both, func(f userFile) string { return asUTF16(binary.LittleEndian, "\ufeff"+plain(f)) }, "UTF-16"},
		{"UTF-16BE", both, func(f userFile) string { return asUTF16(binary.BigEndian, "\ufeff"+plain(f)) }, "UTF-16"},
		{"UTF-16 without a mark", both, func(f userFile) string { return asUTF16(binary.LittleEndian, plain(f)) }, "NUL byte"},
		{"joined with their marks", both, func(f userFile) string { return "\ufeff" + joined(f, "\n\ufeff# the second\n") }, "byte order mark"},
		{"Latin-1", onlyYAML, func(f userFile) string { return "# Zo\xeb\n" + plain(f) }, "not UTF-8"},
		{"Latin-1 comment", onlyLists, func(f userFile) string { return "# Zo\xeb\n" + plain(f) }, ""},
		{"control character", onlyLists, func(f userFile) string { return "\x1b" + plain(f) }, "control character"},
		{"empty documents", onlyYAML, func(f userFile) string { return "---\n---\n" + joined(f, "---\n") + "...\n---\n" }, ""},
		{"missing separator", onlyYAML, func(f userFile) string { return f.first + f.first }, "add a --- line|is set twice"},
		{"repeated key", onlyYAML, func(f userFile) string {
			lines := slices.Collect(strings.Lines(plain(f)))
			n := slices.IndexFunc(lines, func(line string) bool { return strings.HasSuffix(line, ": "+f.value+"\n") })
			return strings.Join(slices.Insert(lines, n, strings.Replace(lines[n], f.value, "other", 1)), "")
		}, "is set twice"},
		{"string tag", onlyYAML, prefix("!!str "), ""},
		{"bare tag", onlyYAML, prefix("! "), "put the whole value in quotes"},
		{"unknown tag", onlyYAML, prefix("!env "), "put the whole value in quotes"},
		{"tab", onlyYAML, func(f userFile) string { return plain(f) + "x:\n\ty: 1\n" }, "indent with spaces"},
		{"merge conflict", onlyYAML, func(f userFile) string { return "<<<<<<< HEAD\n" + f.first + "=======\n>>>>>>> main\n" }, "merge conflict"},
	}
	for kind, f := range userFiles(t) {
		read := func(t *testing.T, text string) (string, error) {
			file := filepath.Join(t.TempDir(), "user.yaml")
			require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
			return f.read(t, file, []byte(text))
		}
		for _, v := range variants {
			if v.applies == onlyYAML && f.value == "" || v.applies == onlyLists && f.value != "" {
				continue
			}
			t.Run(kind+"/"+v.name, func(t *testing.T) {
				got, err := read(t, v.text(f))
				if v.refusal != "" {
					require.Error(t, err)
					require.Regexp(t, `user\.yaml(:|: line )\d+.*(`+v.refusal+`)`, err.Error())
					return
				}
				require.NoError(t, err)
				for _, want := range f.want {
					require.Contains(t, got, want)
				}
			})
		}
	}

	// A signature covers the exact bytes, so an operation has no variants.
	signed := fleettest.Operation("snap", "prod", "1f3a9c0d2b4e6f78", fleettest.Approved(0), fleettest.Approved(30),
		fleettest.NodeAction("w-1", "4c4c4544-0039-3510-8052-b4c04f4e3732", "reboot"))
	fleet, problems := schema.Decode("op.yaml", []byte(signed))
	require.Empty(t, problems)
	require.Equal(t, signed, string(fleet.Operations[0].Raw))
	for _, text := range []string{"\ufeff" + signed, strings.ReplaceAll(signed, "\n", "\r\n"), signed + "# a note\n", signed + "---\n"} {
		_, problems := schema.Decode("op.yaml", []byte(text))
		require.NotEmpty(t, problems, text)
	}
}

func firstFinding(findings []validate.Finding) error {
	if len(findings) == 0 {
		return nil
	}
	return errors.New(findings[0].String())
}

func userFiles(t *testing.T) map[string]userFile {
	const uuid, token, otherToken = "4c4c4544-0039-3510-8052-b4c04f4e373", "0123456789abcdef-one", "0123456789abcdef-two"
	machine := func(name, digit string) string {
		return fleettest.Machine("prod", name, "10.0.0.2"+digit, uuid+digit, time.Time{})
	}
	bundle := fleettest.Bundle()
	var keyLines, identities, recipients []string
	for range 2 {
		public, _, err := ed25519.GenerateKey(nil)
		require.NoError(t, err)
		key, err := ssh.NewPublicKey(public)
		require.NoError(t, err)
		identity, err := age.GenerateX25519Identity()
		require.NoError(t, err)
		keyLines = append(keyLines, string(ssh.MarshalAuthorizedKey(key)))
		identities, recipients = append(identities, identity.String()+"\n"), append(recipients, identity.Recipient().String()+"\n")
	}
	options := fmt.Sprintf(" namespaces=%q ", operation.Namespace("prod"))
	ada, bob := "ada"+options+keyLines[0], "bob"+options+keyLines[1]
	whoSigns := func(signers *operation.AllowedSigners) string {
		var names []string
		for _, right := range signers.Rights("prod") {
			names = append(names, right.Principals)
		}
		return fmt.Sprint(slices.Compact(names))
	}
	return map[string]userFile{
		"documents": {machine("w-1", "1") + "  labels:\n    rack: east\n", machine("w-2", "2"), "east", func(_ *testing.T, file string, data []byte) (got string, _ error) {
			fleet, problems := schema.Decode(file, data)
			for _, m := range fleet.Machines {
				got += fmt.Sprint(m.Metadata.Name, m.Spec.Labels)
			}
			return got, firstFinding(append(validate.FromProblems(problems), validate.CheckDocuments(fleet)...))
		}, []string{"w-1map[rack:east]w-2"}},
		"patch": {"machine:\n  env:\n    RACK: east\n", "apiVersion: v1alpha1\nkind: KmsgLogConfig\nname: second\nurl: tcp://10.0.0.9:514\n", "east", func(t *testing.T, _ string, data []byte) (string, error) {
			fleet, problems := schema.Load(fstest.MapFS{"user.yaml": {Data: data}, "fleet.yaml": {Data: []byte(
				fleettest.Cluster("prod", fleettest.ID(bundle), "10.0.0.10", 1) + "  patches: {all: [{file: user.yaml}]}\n---\n" + machine("w-1", "1"))}}, []string{"."})
			require.Empty(t, problems)
			checked, err := validate.RenderConfigs(fleet, nil)
			require.NoError(t, err)
			if len(checked.Findings) > 0 {
				require.Len(t, checked.Findings, 1)
				return "", firstFinding(checked.Findings)
			}
			rendered, err := render.Render(fleet.Clusters[0], fleet.Machines[0], bundle, render.Options{Read: fleet.ReadRef})
			require.NoError(t, err)
			return string(rendered.Bytes), nil
		}, []string{"RACK: east\n", "name: second\n"}},
		"manifests": {"apiVersion: v1\nkind: Namespace\nmetadata:\n  name: east\n", "apiVersion: v1\nkind: Namespace\nmetadata: {name: west}\n", "east", func(_ *testing.T, file string, data []byte) (string, error) {
			objects, err := initialmanifest.Parse(file, data)
			return fmt.Sprint(objects), err
		}, []string{"[Namespace east Namespace west]"}},
		"config": {"agent.branch: east\n", "agent.verify-commits: true\n", "east", func(_ *testing.T, file string, _ []byte) (string, error) {
			config, err := userconfig.Load(func(name string) string { return map[string]string{"ICHOR_CONFIG": file}[name] })
			if err != nil {
				return "", err
			}
			return fmt.Sprint(config.Get("agent.branch"), config.Get("agent.verify-commits")), nil
		}, []string{"[east] [true]"}},
		"access tokens": {token + "\n", otherToken + "\n", "", func(t *testing.T, file string, _ []byte) (got string, _ error) {
			server, err := web.Listen(web.Config{Address: "127.0.0.1:0", TokenFile: file, Clock: clock.RealClock{}, Log: slog.New(slog.DiscardHandler), Scrubber: scrub.New()})
			if err != nil {
				return "", err
			}
			go func() { _ = server.Run(t.Context()) }()
			for _, tried := range []string{token, otherToken, "# the second"} {
				request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, strings.TrimSuffix(server.URL(), "/")+"/api/v1/status", nil)
				request.Header.Set("Authorization", "Bearer "+tried)
				response, err := http.DefaultClient.Do(request)
				require.NoError(t, err)
				require.NoError(t, response.Body.Close())
				got += fmt.Sprint(response.StatusCode != http.StatusUnauthorized, " ")
			}
			return got, nil
		}, []string{"true true false"}},
		"forge token": {token + "\n", "", "", func(_ *testing.T, file string, _ []byte) (string, error) {
			got, err := (&cli.ForgeFlags{TokenFile: file}).ReadToken(scrub.New())
			return "<" + got + ">", err
		}, []string{"<" + token + ">"}},
		"Git token": {token + "\n", "", "", func(t *testing.T, file string, _ []byte) (string, error) {
			sent := make(chan string, 10)
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				_, password, _ := r.BasicAuth()
				sent <- password
				w.WriteHeader(http.StatusUnauthorized)
			}))
			defer server.Close()
			source, err := gitsource.Open(gitsource.Config{URL: server.URL + "/fleet.git", Branch: "main", TokenFile: file, Cache: t.TempDir()}, clock.RealClock{})
			if err == nil {
				defer source.Close()
				_, err = source.Poll(t.Context())
			}
			if len(sent) == 0 {
				return "", err
			}
			return "<" + <-sent + ">", nil
		}, []string{"<" + token + ">"}},
		"notification URLs": {"generic+http://127.0.0.1:1/ops\n", "generic+http://127.0.0.1:1/dev\n", "", func(_ *testing.T, file string, _ []byte) (string, error) {
			scrubber := scrub.New()
			receivers, err := (&agentcmd.ReportFlags{URLFile: file}).ReadReceivers(scrubber)
			// The scrubber hides exactly the URLs that were read.
			return fmt.Sprint(len(receivers), strings.Contains(scrubber.Text("generic+http://127.0.0.1:1/ops generic+http://127.0.0.1:1/dev"), "generic")), err
		}, []string{"2 false"}},
		"allowed signers": {ada, bob, "", func(_ *testing.T, file string, data []byte) (string, error) {
			signers, err := operation.ParseAllowedSigners(file, data)
			if err != nil {
				return "", err
			}
			return whoSigns(signers), nil
		}, []string{"[ada bob]"}},
		"revoked signers": {keyLines[0], keyLines[1], "", func(t *testing.T, file string, data []byte) (string, error) {
			signers, err := operation.ParseAllowedSigners("allowed", []byte(ada+bob))
			require.NoError(t, err)
			err = signers.Revoke(file, data)
			return whoSigns(signers), err
		}, []string{"[]"}},
		"recipients": {recipients[0], recipients[1], "", func(_ *testing.T, file string, data []byte) (got string, _ error) {
			read, err := sealed.ParseRecipients(file, data)
			for _, recipient := range read {
				got += recipient.Text + "\n"
			}
			return got, err
		}, []string{recipients[0] + recipients[1]}},
		"identities": {identities[0], identities[1], "", func(_ *testing.T, file string, data []byte) (string, error) {
			read, err := sealed.ParseIdentities(file, bytes.Clone(data))
			return fmt.Sprint(read.Len()), err
		}, []string{"2"}},
	}
}
