package soak

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"
)

// judgeCopies requires that the copy of each converged cluster's files matches Git. The manual
// gives an agent an hour to repair a copy.
func (r *run) judgeCopies() {
	for _, c := range r.fleet.clusters {
		if c.copyTo == "" {
			continue
		}
		var problem error
		r.until(70*time.Minute, func() bool {
			problem = r.compareCopy(c.c.Name)
			return problem == nil
		})
		if problem != nil {
			r.locked(func() {
				r.w.monitor.violate(ruleBackups, "the copy of the files of %s is wrong: %v", c.c.Name, problem)
			})
		}
	}
}

func (r *run) compareCopy(cluster string) error {
	copied, err := r.readCopy(cluster)
	if err != nil {
		return err
	}
	folder := "clusters/" + cluster + "/"
	for name, want := range r.fleet.files() {
		relative, own := strings.CutPrefix(name, folder)
		if !own {
			continue
		}
		// A file that no document names is not copied.
		needed := strings.Contains(want, "ichor.maesh.dev/v1alpha1") || strings.Contains(copied[folder+"cluster.yaml"], "file: "+relative)
		if needed && copied[name] != want {
			return fmt.Errorf("%s differs from Git", name)
		}
	}
	return nil
}

// readCopy unpacks a copy as a person would with age and tar.
func (r *run) readCopy(cluster string) (map[string]string, error) {
	key := cluster + "/cluster-files.tar.gz.age"
	object, err := r.w.bucket.Get(context.Background(), key, "")
	if err != nil {
		return nil, err
	}
	compressed, err := r.keys.Identities.Decrypt(key, object.Data)
	if err != nil {
		return nil, err
	}
	plain, err := gzip.NewReader(bytes.NewReader(compressed))
	if err != nil {
		return nil, err
	}
	files := map[string]string{}
	archive := tar.NewReader(plain)
	for {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return files, nil
		}
		if err != nil {
			return nil, err
		}
		data, err := io.ReadAll(archive)
		if err != nil {
			return nil, err
		}
		files[header.Name] = string(data)
	}
}
