package factory

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/schema/schematic"
)

// Image is an installer that a fleet gets from a factory.
type Image struct {
	// Host is the factory's, or "" for Talos's stock installer, which any factory knows the versions of.
	Host, Version string
	// File and Data are the schematic's, if the fleet has it.
	File, Data string
}

// Images returns each factory installer of a fleet once. It omits custom images.
func Images(fleet *schema.Fleet) (images []Image) {
	seen := map[string]bool{}
	for _, cluster := range fleet.Clusters {
		for _, m := range append(fleet.MachinesOf(cluster.Metadata.Name), &schema.TalosMachine{}) {
			target := cluster.Spec.Target(m.Spec)
			file, declared := schema.SchematicFileOf(cluster, m)
			key := fmt.Sprint(target.Image, declared)
			if seen[key] || !schematic.IsID(target.Schematic) {
				continue
			}
			seen[key] = true
			image := Image{Version: target.Version}
			if target.Declared && !strings.HasPrefix(target.Image, schema.LegacyInstaller+":") {
				image.Host, _, _ = strings.Cut(target.Image, "/")
			}
			if declared {
				name, data := file.Read(fleet)
				image.File, image.Data = name, string(data)
			}
			images = append(images, image)
		}
	}
	return images
}

// Check registers the schematics of a fleet, and checks its versions and extensions.
type Check struct {
	Client *http.Client
	// Only is the URL of the one factory to contact, or "" for that of each image.
	Only           string
	SkipExtensions bool
	// Report receives each result.
	Report func(Result)

	versions map[string]*versionLists
}

// Result is the outcome of one request. Unless Failed is set, a Problem only means that something was not checked.
type Result struct {
	Done    string
	Problem error
	Failed  bool
}

// DefaultURL is the public Image Factory.
const DefaultURL = "https://factory.talos.dev"

// Run checks the images. The version and extensions of one that the base has too are not checked again, so that a
// version which is marked broken later fails no unrelated change.
func (c *Check) Run(ctx context.Context, images, base []Image) error {
	only, err := parseURL(cmp.Or(c.Only, DefaultURL))
	if err != nil {
		return err
	}
	c.versions = map[string]*versionLists{}
	checked, pushed := map[[2]string]bool{}, map[[2]string]bool{}
	for _, image := range base {
		checked[[2]string{cmp.Or(image.Host, only.Host), image.Version}] = true
	}
	for _, image := range images {
		at := only
		if image.Host != "" && image.Host != only.Host {
			if c.Only != "" {
				c.Report(Result{Problem: fmt.Errorf("the images of %s are skipped, because --factory names another factory", image.Host)})
				continue
			}
			at = &url.URL{Scheme: "https", Host: image.Host}
		}
		lists := c.versionsOf(ctx, at)
		if lists.err != nil {
			continue
		}
		if key := [2]string{at.Host, image.Version}; !checked[key] {
			checked[key] = true
			c.Report(lists.check(at.Host, image.Version))
		}
		if slices.Contains(lists.usable, image.Version) && !slices.Contains(base, image) {
			c.checkExtensions(ctx, at, image)
		}
		if key := [2]string{at.Host, image.Data}; image.File != "" && !pushed[key] {
			pushed[key] = true
			c.Report(c.push(ctx, at, image))
		}
	}
	return nil
}

func (c *Check) checkExtensions(ctx context.Context, at *url.URL, image Image) {
	extensions := schematic.Read([]byte(image.Data)).Extensions
	if len(extensions) == 0 || c.SkipExtensions {
		return
	}
	if err := CheckExtensions(ctx, c.Client, at.String(), image.Version, extensions); err != nil {
		_, unlisted := errors.AsType[*UnlistedError](err)
		c.Report(Result{Problem: fmt.Errorf("%s: %w", image.File, err), Failed: unlisted})
	}
}

func (c *Check) push(ctx context.Context, at *url.URL, image Image) Result {
	id, err := Push(ctx, c.Client, at.String(), []byte(image.Data))
	if err == nil {
		return Result{Done: fmt.Sprintf("%s is registered with %s as %s", image.File, at.Host, id)}
	}
	_, refused := errors.AsType[*RefusedError](err)
	_, mismatch := errors.AsType[*MismatchError](err)
	return Result{Problem: fmt.Errorf("%s is not registered: %w", image.File, err), Failed: refused || mismatch}
}

type versionLists struct {
	usable, broken []string
	err            error
}

// versionsOf asks each factory once, and reports one that does not answer.
func (c *Check) versionsOf(ctx context.Context, at *url.URL) *versionLists {
	if lists := c.versions[at.Host]; lists != nil {
		return lists
	}
	lists := &versionLists{}
	if lists.err = getList(ctx, c.Client, at.String(), "versions", "", "versions", &lists.usable); lists.err != nil {
		c.Report(Result{Problem: fmt.Errorf("nothing was registered or checked at %s: %w", at.Host, lists.err)})
	} else {
		// Without this list, a broken version is reported as missing.
		_ = getList(ctx, c.Client, at.String(), "versions", "broken=true", "broken versions", &lists.broken)
	}
	c.versions[at.Host] = lists
	return lists
}

// check consults the usable versions first, because an older factory lists them as the broken ones too.
func (l *versionLists) check(host, version string) Result {
	switch {
	case slices.Contains(l.usable, version):
		return Result{Done: fmt.Sprintf("%s has Talos %s", host, version)}
	case slices.Contains(l.broken, version):
		return Result{Problem: fmt.Errorf("%s marks Talos %s as broken; choose another talosVersion", host, version), Failed: true}
	}
	return Result{Problem: fmt.Errorf("%s does not list Talos %s; correct talosVersion, or wait for its release", host, version), Failed: true}
}
