package kubemerge

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/runtime"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
)

// extensionName is the extension of a cluster entry that holds a marker.
const extensionName = "ichor.maesh.dev/cluster"

// marker identifies a cluster after its endpoint or CA has changed.
type marker struct {
	ID string `json:"id"`
	// Proxy is the proxy that Ichor has set. Any other is the user's.
	Proxy string `json:"proxy,omitempty"`
}

// Access is what a user needs to reach a cluster.
type Access struct {
	// ClusterID is the cluster's spec.id.
	ClusterID, ClusterName, UserName string
	Cluster                          *clientcmdapi.Cluster
	User                             *clientcmdapi.AuthInfo
	// Secret is set if User holds a key or another secret.
	Secret bool
	// KeepProxy leaves the proxy of an existing entry alone, because other contexts may need it.
	KeepProxy bool
}

// names are the keys of the three entries of an [Access].
type names struct{ cluster, user, context string }

// chooseNames returns the names of an earlier merge, or else the first of NAME, NAME-1 and so on that
// no other cluster uses.
func (a Access) chooseNames(config *clientcmdapi.Config) names {
	for _, cluster := range slices.Sorted(maps.Keys(config.Clusters)) {
		if found, ok := a.namesFor(config, cluster); ok && a.marks(config.Clusters[cluster]) {
			return found
		}
	}
	cluster := a.ClusterName
	for n := 1; ; n++ {
		if found, ok := a.namesFor(config, cluster); ok {
			return found
		}
		cluster = fmt.Sprintf("%s-%d", a.ClusterName, n)
	}
}

// namesFor returns the names that go with that of a cluster entry, and false if writing them would affect another cluster.
func (a Access) namesFor(config *clientcmdapi.Config, cluster string) (names, bool) {
	user := a.UserName + "@" + cluster
	found := names{cluster: cluster, user: user, context: user}
	existing := config.Clusters[cluster]
	isNew := existing == nil
	if !isNew && !a.marks(existing) && !a.equals(existing) {
		return found, false
	}
	if isNew && config.AuthInfos[user] != nil {
		return found, false
	}
	var own []string
	for name, context := range config.Contexts {
		usesCluster, usesUser := context.Cluster == cluster, context.AuthInfo == user
		wouldBeRedirected := usesCluster && isNew
		wouldLoseItsUser := usesUser && !usesCluster
		if wouldBeRedirected || wouldLoseItsUser {
			return found, false
		}
		if usesCluster && usesUser {
			own = append(own, name)
		}
	}
	switch { // The user may have renamed or copied the context.
	case slices.Contains(own, config.CurrentContext):
		found.context = config.CurrentContext
	case len(own) == 0:
		return found, config.Contexts[found.context] == nil
	case !slices.Contains(own, found.context):
		found.context = slices.Min(own)
	}
	return found, true
}

// marks reports whether an entry is from an earlier merge of this cluster.
func (a Access) marks(entry *clientcmdapi.Cluster) bool {
	found, ok := markerOf(entry)
	return ok && found.ID == a.ClusterID
}

func markerOf(entry *clientcmdapi.Cluster) (marker, bool) {
	var found marker
	extension, ok := entry.Extensions[extensionName].(*runtime.Unknown)
	ok = ok && json.Unmarshal(extension.Raw, &found) == nil
	return found, ok
}

// proxyFor returns the proxy for an entry that replaces old, which may be nil, and the one for its marker.
func (a Access) proxyFor(old *clientcmdapi.Cluster) (proxy, own string) {
	if old == nil {
		return a.Cluster.ProxyURL, a.Cluster.ProxyURL
	}
	mark, _ := markerOf(old)
	setByHand := old.ProxyURL != "" && old.ProxyURL != mark.Proxy
	if setByHand || a.KeepProxy {
		return old.ProxyURL, mark.Proxy
	}
	return a.Cluster.ProxyURL, a.Cluster.ProxyURL
}

// equals reports whether an entry, such as one from talosctl, reaches this cluster in the same way.
func (a Access) equals(entry *clientcmdapi.Cluster) bool {
	sameRoute := entry.Server == a.Cluster.Server && entry.ProxyURL == a.Cluster.ProxyURL
	return sameRoute && bytes.Equal(entry.CertificateAuthorityData, a.Cluster.CertificateAuthorityData)
}

// clusterEntry returns the marked entry. It keeps the settings of the old one, which may be nil, that Ichor does not write.
func (a Access) clusterEntry(old *clientcmdapi.Cluster) (*clientcmdapi.Cluster, error) {
	proxy, own := a.proxyFor(old)
	mark, err := json.Marshal(marker{ID: a.ClusterID, Proxy: own})
	if err != nil {
		return nil, err
	}
	entry := clientcmdapi.NewCluster()
	if old != nil {
		entry.TLSServerName = old.TLSServerName
		entry.DisableCompression = old.DisableCompression
		maps.Copy(entry.Extensions, old.Extensions)
	}
	entry.Server = a.Cluster.Server
	entry.ProxyURL = proxy
	entry.CertificateAuthorityData = a.Cluster.CertificateAuthorityData
	entry.Extensions[extensionName] = &runtime.Unknown{Raw: mark, ContentType: runtime.ContentTypeJSON}
	return entry, nil
}
