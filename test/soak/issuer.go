package soak

import (
	"fmt"
	"strings"
)

// changeEndpoint keeps the issuer of tokens, as the manual says.
func (c *wantedCluster) changeEndpoint(host string) {
	c.issuer = c.endpoint
	c.endpoint = host
}

// addIssuer adds the patch that keeps the issuer. A mistyped endpoint has it too, so that the mistake reaches a machine.
func (c *wantedCluster) addIssuer(files map[string]string, folder string) {
	host := c.issuer
	if host == "" && c.spoiled == spoilsEndpoint {
		host = c.endpoint
	}
	if host == "" {
		return
	}
	patch := "cluster: {apiServer: {extraArgs: {service-account-issuer: '%s', api-audiences: '%[1]s'}}}\n"
	if c.hasDocuments() {
		patch = "apiVersion: v1alpha1\nkind: KubeServiceAccountConfig\nissuer: {issuerURL: '%s'}\n"
	}
	files[folder+"issuer.yaml"] = fmt.Sprintf(patch, "https://"+host+":6443")
	files[folder+"cluster.yaml"] = strings.Replace(files[folder+"cluster.yaml"], "controlPlane: [", "controlPlane: [{file: issuer.yaml}, ", 1)
}
