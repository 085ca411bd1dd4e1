# deploy/packager sets the variables. Paths are relative to the repository root.
name: ichor
arch: ${ARCH}
version: ${VERSION}
version_schema: none
maintainer: ${MAINTAINER}
section: admin
description: |-
  GitOps agent and CLI for Talos Linux clusters
  Ichor installs, configures, upgrades, backs up and restores Talos Linux
  clusters from a Git repository.
depends: [ca-certificates, passwd]
recommends: [git]
contents:
- {src: "${BINARY}", dst: /usr/bin/ichor, expand: true, file_info: {mode: 0755}}
- {src: deploy/deb/ichor.service, dst: /usr/lib/systemd/system/ichor.service, file_info: {mode: 0644}}
- {src: deploy/deb/agent.env, dst: /etc/ichor/agent.env, type: config|noreplace, file_info: {mode: 0600}}
- {src: LICENSE, dst: /usr/share/doc/ichor/copyright, file_info: {mode: 0644}}
scripts:
  postinstall: deploy/deb/postinst
  preremove: deploy/deb/prerm
  postremove: deploy/deb/postrm
