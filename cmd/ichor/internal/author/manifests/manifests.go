// Package manifests adds Kubernetes objects to the initial manifests of a cluster in a checkout. It
// neither prints nor prompts.
package manifests

import (
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"ichor.maesh.dev/cmd/ichor/internal/author/sealfile"
	"ichor.maesh.dev/cmd/ichor/internal/author/yamledit"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/localpath"
	"ichor.maesh.dev/internal/file/boundedfile"
	"ichor.maesh.dev/internal/file/wholefile"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/schema/initialmanifest"
)

// Options say where the objects are written, and what takes them over.
type Options struct {
	// Fleet is the directory of the fleet. Recipients is a file, or "" for the nearest recipients.txt.
	Fleet, Recipients string
	// Release is a Helm release, as NAMESPACE/NAME.
	Release, Namespace, Successor string
	// Force replaces the files of an earlier run.
	Force bool
}

// Added is what [Add] wrote.
type Added struct {
	Plain, Secrets *File
	// Objects are those of both files. Dropped are the Helm hooks that were left out.
	Objects, Dropped []initialmanifest.Object
	ClusterFile      string
}

// File is one of the two files of 'manifests add'.
type File struct {
	// ref is relative to the cluster's file, and Path to the working directory.
	ref, Path string
	Objects   []initialmanifest.Object
	text      []byte
}

// Add writes the objects that were read from source to the files for name, and lists those in the cluster's file.
func Add(f *Options, fleet *schema.Fleet, cluster *schema.TalosCluster, name, source string, objects []initialmanifest.Object) (_ *Added, err error) {
	namespace, release, _ := strings.Cut(f.Release, "/")
	clusterFile := filepath.Join(f.Fleet, filepath.FromSlash(cluster.Source.File))
	plain, secrets := &File{ref: "manifests/" + name + ".yaml"}, &File{ref: "manifests/" + name + "-secrets.yaml.age"}
	rest := *cluster
	rest.Spec.InitialManifests = slices.DeleteFunc(slices.Clone(cluster.Spec.InitialManifests), func(r schema.ManifestRef) bool { return path.Clean(r.File) == plain.ref })
	set := initialmanifest.Load(fleet, &rest, nil)
	others := set.Objects
	if err := initialmanifest.SetSuccessor(objects, f.Successor, f.Release != ""); err != nil {
		return nil, failure.New(err, "")
	}
	var dropped []initialmanifest.Object
	if f.Release != "" {
		objects, dropped = initialmanifest.ForRelease(objects, others, namespace, release)
	} else if f.Namespace != "" {
		objects = initialmanifest.InNamespace(objects, others, f.Namespace)
	}
	if len(objects) == 0 {
		return nil, failure.Refuse(errors.New("the input has no objects to create"), "check the command that generates it")
	}
	if twice := initialmanifest.Duplicates(slices.Concat(others, objects)); len(twice) > 0 {
		return nil, failure.Refuse(twice[0], "")
	}
	plain.Objects, secrets.Objects = initialmanifest.Split(objects)

	// Everything that can be refused comes before the first write.
	var files []*File
	for _, file := range []*File{plain, secrets} {
		file.Path = filepath.Join(filepath.Dir(clusterFile), filepath.FromSlash(file.ref))
		if localpath.Exists(file.Path) && !f.Force {
			return nil, failure.Refuse(fmt.Errorf("%s already exists", file.Path), "use --force to replace it, or choose another name")
		}
		if len(file.Objects) > 0 {
			if file.text, err = initialmanifest.Encode(file.Objects); err != nil {
				return nil, failure.New(err, "")
			}
			if err := set.Fits(file.Path, file.text); err != nil {
				return nil, failure.Refuse(err, "")
			}
			files = append(files, file)
		}
	}
	switch inPlace := localpath.SameFile(source, plain.Path); {
	case inPlace && len(secrets.Objects) > 0 && localpath.Exists(secrets.Path):
		return nil, failure.Refuse(fmt.Errorf("the Secrets in %s would be lost", secrets.Path), "move the new Secrets to a file of their own, and add that under another name")
	case len(plain.Objects) == 0 && localpath.Exists(plain.Path):
		return nil, failure.Refuse(fmt.Errorf("the input has only Secrets, so %s would not be replaced", plain.Path), "move that file away, and remove it from spec.initialManifests")
	}
	listed, err := listManifests(clusterFile, cluster, files)
	if err != nil {
		return nil, err
	}
	if err := f.write(plain, secrets); err != nil {
		return nil, err
	}
	if err := wholefile.Save(clusterFile, listed, 0o644, true); err != nil {
		return nil, failure.New(err, "")
	}
	return &Added{Plain: plain, Secrets: secrets, Objects: objects, Dropped: dropped, ClusterFile: clusterFile}, nil
}

// listManifests returns the cluster's file with the missing entries added.
func listManifests(clusterFile string, cluster *schema.TalosCluster, files []*File) ([]byte, error) {
	text, err := boundedfile.Read(clusterFile)
	if err != nil {
		return nil, failure.New(err, "")
	}
	for _, file := range files {
		if slices.ContainsFunc(cluster.Spec.InitialManifests, func(r schema.ManifestRef) bool { return path.Clean(r.File) == file.ref }) {
			continue
		}
		if text, err = yamledit.Append(text, cluster.Source.Line, []string{"spec", "initialManifests"}, "file: "+file.ref); err != nil {
			return nil, failure.New(fmt.Errorf("cannot edit %s: %w", clusterFile, err),
				"add "+strconv.Quote("- file: "+file.ref)+" to spec.initialManifests, and run this command again")
		}
	}
	return text, nil
}

// write encrypts first, because that fails without recipients.
func (f *Options) write(plain, secrets *File) error {
	if err := os.MkdirAll(filepath.Dir(plain.Path), 0o755); err != nil {
		return failure.New(err, "")
	}
	if len(secrets.Objects) > 0 {
		recipients := f.Recipients
		if beside := sealfile.NearestRecipients(filepath.Dir(plain.Path)); f.Recipients == "" && !localpath.Exists(beside) {
			recipients = sealfile.NearestRecipients(filepath.Dir(filepath.Dir(plain.Path)))
		}
		if _, err := sealfile.Write(secrets.Path, secrets.text, recipients, f.Force); err != nil {
			return err
		}
	}
	if len(plain.Objects) > 0 {
		if err := wholefile.Save(plain.Path, plain.text, 0o644, f.Force); err != nil {
			return failure.New(err, "")
		}
	}
	return nil
}
