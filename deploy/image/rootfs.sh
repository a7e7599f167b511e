#!/bin/sh
# rootfs.sh <directory> [release]: lays out all that the image holds. Run as root, from the root
# of the repository, by the Dockerfile and by tests/deploy. GOARCH chooses the processor.
set -eu
umask 022
root=$1

mkdir -p "$root/usr/local/bin" "$root/etc/narad"
CGO_ENABLED=0 GOOS=linux go build -buildvcs=true -ldflags "-s -w -X main.release=${2:-}" -o "$root/usr/local/bin/narad" ./cmd/narad

echo 'narad:x:10001:10001::/nonexistent:/sbin/nologin' >"$root/etc/passwd"
echo 'narad:x:10001:' >"$root/etc/group"
install -D -m 644 /etc/ssl/certs/ca-certificates.crt "$root/etc/ssl/certs/ca-certificates.crt"
install -D -m 644 LICENSE "$root/usr/share/doc/narad/LICENSE"
install -d -m 700 -o 10001 -g 10001 "$root/var/lib/narad"
