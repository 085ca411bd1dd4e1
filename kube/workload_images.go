package kube

import (
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// usedImages has the images of a Node's running pods by full name. The value is set if a machine
// may be unable to pull the image by itself.
type usedImages map[string]bool

func (u usedImages) add(pod *corev1.Pod) {
	if pod.Status.Phase != corev1.PodRunning {
		return
	}
	for _, container := range pod.Spec.Containers {
		// A running pod can have a container whose new image is not pulled yet.
		waits := slices.ContainsFunc(pod.Status.ContainerStatuses, func(c corev1.ContainerStatus) bool {
			return c.Name == container.Name && c.State.Waiting != nil
		})
		if waits {
			continue
		}
		// A pod without a secret can run an image that another pod has pulled with one.
		image := clean(fullImageName(container.Image))
		u[image] = u[image] || len(pod.Spec.ImagePullSecrets) > 0 || container.ImagePullPolicy == corev1.PullNever
	}
}

// smallest returns Node.Images. A kubelet reports only its largest images, so any other counts as small.
func (u usedImages) smallest(stored []corev1.ContainerImage) map[string]string {
	sizes := map[string]int64{}
	for _, image := range stored {
		for _, name := range image.Names {
			sizes[imageKey(name)] = image.SizeBytes
		}
	}
	chosen := map[string]string{}
	for _, image := range slices.Sorted(maps.Keys(u)) {
		if private := u[image]; private {
			continue
		}
		host, _, _ := strings.Cut(image, "/")
		if other, has := chosen[host]; !has || sizes[imageKey(image)] < sizes[imageKey(other)] {
			chosen[host] = image
		}
	}
	return chosen
}

// imageKey returns an image's digest if it has one, because the kubelet reports no tag beside a digest.
func imageKey(image string) string { return image[strings.LastIndex(image, "@")+1:] }

// fullImageName adds the registry and the tag that a container runtime assumes.
func fullImageName(image string) string {
	host, path, hasSlash := strings.Cut(image, "/")
	isHost := strings.ContainsAny(host, ".:") || host == "localhost"
	if !hasSlash || !isHost {
		host = "docker.io"
		path = image
	}
	if host == "index.docker.io" {
		host = "docker.io"
	}
	if host == "docker.io" && !strings.Contains(path, "/") {
		path = "library/" + path
	}
	if !strings.Contains(path, ":") {
		path += ":latest"
	}
	return host + "/" + path
}

// spares returns Node.Spares.
func (u usedImages) spares(chosen map[string]string, stored []corev1.ContainerImage) map[string]string {
	others := maps.Clone(u)
	for _, image := range chosen {
		delete(others, image)
	}
	if spares := others.smallest(stored); len(spares) > 0 {
		return spares
	}
	return nil
}
