package migrate

import (
	"encoding/base64"
	"slices"
	"strconv"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/yaml/yamlnode"
	"ichor.maesh.dev/talos/machineconfig/moves"
)

// inOldForm writes a config as an old-form patch expects to find it. Settings without an old form are lost.
func inOldForm(c config.Provider, s scheduling) (config.Provider, error) {
	text, err := c.EncodeBytes(encoder.WithComments(encoder.CommentsDisabled))
	if err != nil {
		return nil, err
	}
	documents, err := parse(text)
	if err != nil {
		return nil, err
	}
	roots := map[string][]*yaml.Node{}
	for _, d := range documents {
		kind := yamlnode.Text(d.Content[0], "kind")
		roots[kind] = append(roots[kind], d.Content[0])
	}
	dropImplied(roots)

	old := &patch{documents: documents}
	// The old form derives the issuer of service account tokens from the endpoint.
	replaced := map[string]bool{"KubeServiceAccountConfig": true}
	for _, root := range roots["KubeServiceAccountConfig"] {
		key := yamlnode.Text(root, "issuer", "privateKey")
		old.put("cluster.serviceAccount.key", scalar(""), quoted(base64.StdEncoding.EncodeToString([]byte(key))))
	}
	for _, root := range roots["EtcdCAConfig"] {
		replaced["EtcdCAConfig"] = true
		for from, to := range map[string]string{"cert": "cluster.etcd.ca.crt", "key": "cluster.etcd.ca.key"} {
			old.put(to, scalar(""), quoted(base64.StdEncoding.EncodeToString([]byte(yamlnode.Text(root, "issuingCA", from)))))
		}
	}
	for _, m := range moves.Table {
		if m.Kind() == "" || strings.HasSuffix(m.From, "$patch") {
			continue
		}
		replaced[m.Kind()] = true
		if value := oldValue(m, roots[m.Kind()], s); value != nil {
			old.put(m.From, scalar(""), value)
		}
	}
	return load(slices.DeleteFunc(old.documents, func(d *yaml.Node) bool { return replaced[yamlnode.Text(d.Content[0], "kind")] }))
}

// dropImplied removes what Talos adds to the old form itself.
func dropImplied(roots map[string][]*yaml.Node) {
	for _, root := range roots[nodeKind] {
		taints := yamlnode.Child(root, "taints")
		if key, _ := moves.Entry(taints, roleKey); key != nil {
			remove(taints, key)
		}
	}
	authorizers := roots["KubeAuthorizerConfig"]
	if len(authorizers) >= 2 && yamlnode.Text(authorizers[0], "type") == "Node" && yamlnode.Text(authorizers[1], "type") == "RBAC" {
		roots["KubeAuthorizerConfig"] = authorizers[2:]
	}
}

// oldValue returns the value of an old field, given the documents of its new kind. Nil is unset.
func oldValue(m moves.Move, roots []*yaml.Node, s scheduling) *yaml.Node {
	switch m.How {
	case moves.Scheduling:
		if allowed := *s.field(m); allowed != nil {
			return scalar(strconv.FormatBool(*allowed))
		}
		return nil
	case moves.Prism:
		if len(roots) == 0 {
			return nil
		}
		return scalar("true")
	case moves.CNI:
		if len(roots) == 0 {
			return scalar(constants.NoneCNI)
		}
		return scalar(constants.FlannelCNI)
	case moves.Documents:
		return oldItems(roots)
	default:
		if len(roots) == 0 {
			return nil
		}
		return oldField(m.How, yamlnode.Child(roots[0], strings.Split(m.To, ".")[1:]...))
	}
}

// oldItems returns named documents as the items of a list.
func oldItems(roots []*yaml.Node) *yaml.Node {
	list := &yaml.Node{Kind: yaml.SequenceNode}
	for _, root := range roots {
		item := mapping()
		for pair := range slices.Chunk(root.Content, 2) {
			if pair[0].Value != "apiVersion" && pair[0].Value != "kind" {
				item.Content = append(item.Content, pair...)
			}
		}
		list.Content = append(list.Content, item)
	}
	return list
}

// oldField reverses the conversion of one value.
func oldField(how moves.How, value *yaml.Node) *yaml.Node {
	if value == nil {
		return nil
	}
	switch how {
	case moves.Drop:
		return nil
	case moves.DropIfTrue:
		return scalar("true")
	case moves.Negate:
		return scalar(strconv.FormatBool(value.Value != "true"))
	case moves.Addresses:
		list := &yaml.Node{Kind: yaml.SequenceNode}
		for _, item := range value.Content {
			list.Content = append(list.Content, quoted(yamlnode.Text(item, "address")))
		}
		return list
	default:
		return value
	}
}
