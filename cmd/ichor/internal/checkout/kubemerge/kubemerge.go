// Package kubemerge adds a cluster to the user's kubeconfig, and leaves the entries of other clusters alone.
//
// It does not use clientcmd.ModifyConfig, which rewrites a file in place and keeps its mode: a full
// disk would destroy the user's other credentials, and a readable file would expose the new key.
package kubemerge

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/secretfile"
	"ichor.maesh.dev/internal/file/boundedfile"
	"ichor.maesh.dev/internal/file/wholefile"
	"ichor.maesh.dev/internal/helper/failure"
)

const elsewhere = "or set --out to another file"

// Files returns the files that kubectl reads, in their order of precedence.
func Files(getenv func(string) string, home string) []string {
	files := slices.DeleteFunc(filepath.SplitList(getenv(clientcmd.RecommendedConfigPathEnvVar)), func(name string) bool { return name == "" })
	if len(files) == 0 && home != "" {
		return []string{filepath.Join(home, clientcmd.RecommendedHomeDir, clientcmd.RecommendedFileName)}
	}
	return files
}

// Result says where an access was written.
type Result struct {
	// File has the user entry.
	File, Context string
}

// Merge writes the entries of an access, and makes its context the current one. As with kubectl, an
// entry stays in its file, and a new one goes to the first file that exists, or else to the last.
func Merge(files []string, access Access) (Result, error) {
	if len(files) == 0 {
		return Result{}, failure.New(errors.New("cannot find your kubeconfig"), "set KUBECONFIG, or --out FILE")
	}
	main := files[len(files)-1]
	if n := slices.IndexFunc(files, exists); n >= 0 {
		main = files[n]
	}
	unlock, err := lock(main)
	if err != nil {
		return Result{}, err
	}
	defer unlock()
	configs := map[string]*clientcmdapi.Config{}
	for _, file := range files {
		if configs[target(file)], err = load(file); err != nil {
			return Result{}, err
		}
	}
	merged, err := (&clientcmd.ClientConfigLoadingRules{Precedence: files, DoNotResolvePaths: true}).Load()
	if err != nil {
		return Result{}, failure.New(errors.New("your kubeconfig changed during the merge"), "run the command again")
	}

	chosen := access.chooseNames(merged)
	clusterFile, userFile := main, main
	if old := merged.Clusters[chosen.cluster]; old != nil {
		clusterFile = old.LocationOfOrigin
	}
	if old := merged.AuthInfos[chosen.user]; old != nil {
		userFile = old.LocationOfOrigin
	}
	entry, err := access.clusterEntry(merged.Clusters[chosen.cluster])
	if err != nil {
		return Result{}, err
	}
	configs[target(userFile)].AuthInfos[chosen.user] = access.User
	configs[target(clusterFile)].Clusters[chosen.cluster] = entry
	if merged.Contexts[chosen.context] == nil {
		configs[target(main)].Contexts[chosen.context] = &clientcmdapi.Context{Cluster: chosen.cluster, AuthInfo: chosen.user, Namespace: "default"}
	}
	changed := []string{target(userFile), target(clusterFile)} // The user's file is the likeliest to be refused.
	if merged.Contexts[chosen.context] == nil || merged.CurrentContext != chosen.context {
		configs[target(main)].CurrentContext = chosen.context
		changed = append(changed, target(main))
	}
	for n, file := range slices.Compact(changed) {
		if err := save(file, configs[file], access.Secret && n == 0); err != nil {
			return Result{}, failure.New(fmt.Errorf("writing %s: %w", file, err), "set --out to another file")
		}
	}
	return Result{File: userFile, Context: chosen.context}, nil
}

func exists(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}

// maxLinks ends a loop of symbolic links.
const maxLinks = 40

// target returns the file that a name leads to, which need not exist yet.
func target(name string) string {
	for range maxLinks {
		if dir, err := filepath.EvalSymlinks(filepath.Dir(name)); err == nil {
			name = filepath.Join(dir, filepath.Base(name))
		}
		link, err := os.Readlink(name)
		if err != nil {
			break
		}
		if !filepath.IsAbs(link) {
			link = filepath.Join(filepath.Dir(name), link)
		}
		name = link
	}
	return name
}

// lock takes the lock that kubectl takes before it writes a file.
func lock(file string) (unlock func(), err error) {
	name := file + ".lock"
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return nil, failure.New(err, "set --out to another file")
	}
	held, err := os.OpenFile(name, os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return nil, failure.New(fmt.Errorf("another program is changing %s", file), "try again; if none is running, delete "+name)
	}
	if err != nil {
		return nil, failure.New(err, "set --out to another file")
	}
	_ = held.Close() // Only its existence counts.
	return func() { _ = os.Remove(name) }, nil
}

// load returns an empty config for a missing file.
func load(file string) (*clientcmdapi.Config, error) {
	text, err := boundedfile.Read(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, failure.New(err, "make it readable, "+elsewhere)
	}
	if len(bytes.TrimSpace(text)) == 0 {
		return clientcmdapi.NewConfig(), nil
	}
	config, err := clientcmd.Load(text)
	var damage string
	if err != nil {
		damage = damageOf(text)
	} else {
		damage = lossIn(text, config)
	}
	if damage != "" {
		return nil, failure.Refuse(fmt.Errorf("%s is not a valid kubeconfig: %s; nothing was changed", file, damage), "correct it, "+elsewhere)
	}
	return config, nil
}

func save(file string, config *clientcmdapi.Config, addsSecret bool) error {
	text, err := clientcmd.Write(*config)
	if err != nil {
		return err
	}
	if addsSecret {
		return secretfile.Write(file, true, secretfile.Bytes(text))
	}
	return wholefile.Save(file, text, 0o600, true)
}
