# The archives and packages of a release. `make dist` builds them into dist/, and
# .github/workflows/release.yaml publishes them. docs/install.md describes the result.
version: 2
project_name: narad

before:
  hooks:
    - deploy/package/generate.sh dist-files {{ .Version }} {{ .CommitTimestamp }}

# A clean checkout of a tag has the tag's version. Any other sorts between that tag and the next.
snapshot:
  version_template: >-
    {{- if eq .Summary .Tag }}{{ .Version }}
    {{- else }}{{ incpatch .Version }}-snapshot.{{ .CommitTimestamp }}.g{{ slice .FullCommit 0 12 }}
    {{- if filter .Summary "-dirty$" }}+dirty{{ end }}
    {{- end }}

builds:
  - main: ./cmd/narad
    # Keep this on one line: `make dist TARGETS=...` replaces it.
    targets: [linux_amd64, linux_arm64, darwin_amd64, darwin_arm64, windows_amd64]
    env: [CGO_ENABLED=0]
    flags: [-trimpath, -buildvcs=true]
    ldflags: ["-s -w -X main.release=v{{ .Version }}"]
    mod_timestamp: "{{ .CommitTimestamp }}"

archives:
  - formats: [tar.gz]
    format_overrides:
      - goos: windows
        formats: [zip]
    wrap_in_directory: true
    builds_info: &file-info
      owner: root
      group: root
      mtime: "{{ .CommitDate }}"
    files:
      - {src: LICENSE, info: *file-info}
      - {src: README.md, info: *file-info}
      - {src: CHANGELOG*, info: *file-info}
      - {src: dist-files/completions, dst: completions, info: *file-info}
      - {src: dist-files/man1, dst: man1, info: *file-info}
      - {src: deploy/systemd, dst: systemd, info: *file-info}

nfpms:
  - formats: [deb, rpm]
    description: |-
      Durable work queue over HTTP
      Narad is a replicated message queue with retries, dead letters and an
      Amazon SQS API. This package has the server and the command-line client.
    homepage: https://github.com/narad-mq/narad
    maintainer: Narad maintainers
    license: Apache-2.0
    section: net
    bindir: /usr/bin
    mtime: "{{ .CommitDate }}"
    recommends: [ca-certificates]
    # /var/lib/narad is not listed: postinstall.sh creates it, so that no removal deletes it.
    contents:
      - {src: dist-files/narad.service, dst: /usr/lib/systemd/system/narad.service, file_info: &readable {mode: 0644}}
      - {src: deploy/package/narad.json, dst: /etc/narad/narad.json, type: config|noreplace, file_info: *readable}
      - {src: dist-files/man1/*, dst: /usr/share/man/man1/, file_info: *readable}
      - {src: dist-files/completions/narad.bash, dst: /usr/share/bash-completion/completions/narad, file_info: *readable}
      - {src: dist-files/completions/narad.fish, dst: /usr/share/fish/vendor_completions.d/narad.fish, file_info: *readable}
      - {src: dist-files/completions/narad.zsh, dst: /usr/share/zsh/vendor-completions/_narad, packager: deb, file_info: *readable}
      - {src: dist-files/completions/narad.zsh, dst: /usr/share/zsh/site-functions/_narad, packager: rpm, file_info: *readable}
      - {src: LICENSE, dst: /usr/share/doc/narad/copyright, packager: deb, file_info: *readable}
      - {src: LICENSE, dst: /usr/share/licenses/narad/LICENSE, packager: rpm, file_info: *readable}
    scripts:
      postinstall: deploy/package/postinstall.sh
      preremove: deploy/package/preremove.sh
      postremove: deploy/package/postremove.sh
    rpm:
      buildhost: localhost # instead of the name of the machine, so that builds are reproducible
    overrides:
      deb:
        dependencies: [passwd]
      rpm:
        dependencies: [/usr/sbin/useradd]

checksum:
  name_template: checksums.txt

changelog:
  disable: true

release:
  github: {owner: narad-mq, name: narad}
  prerelease: auto
  header: |
    See the [changelog](https://github.com/narad-mq/narad/blob/{{ .Tag }}/CHANGELOG.md) and
    [how to install](https://github.com/narad-mq/narad/blob/{{ .Tag }}/docs/install.md).
