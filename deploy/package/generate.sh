#!/bin/sh
# generate.sh <directory> <version> <commit time>: writes the generated files of the archives and
# packages. GoReleaser runs it in the root of the repository.
set -eu
umask 022
out=$1

rm -rf "$out/completions" "$out/man1"
mkdir -p "$out/completions"
# With the flags of the release, so that both builds share their compiled packages.
CGO_ENABLED=0 go build -trimpath -ldflags "-s -w -X main.release=v$2" -o "$out/narad" ./cmd/narad

for shell in bash fish zsh; do
  "$out/narad" completion $shell >"$out/completions/narad.$shell"
done
"$out/narad" completion powershell >"$out/completions/narad.ps1"

SOURCE_DATE_EPOCH=$3 "$out/narad" man "$out/man1"
gzip -9 -n "$out"/man1/*.1

sed 's|/usr/local/bin/narad|/usr/bin/narad|' deploy/systemd/narad.service >"$out/narad.service"
rm "$out/narad"
