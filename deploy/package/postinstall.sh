#!/bin/sh
# Runs after an install or upgrade of the .deb or the .rpm. It neither starts nor restarts the node: a new
# node needs its settings first, and the nodes of a cluster must restart one at a time.
set -e

getent group narad >/dev/null || groupadd --system narad
getent passwd narad >/dev/null ||
  useradd --system --gid narad --home-dir /var/lib/narad --no-create-home --shell /usr/sbin/nologin narad
[ -e /var/lib/narad ] || install -d -m 700 -o narad -g narad /var/lib/narad

if [ -d /run/systemd/system ]; then
  systemctl daemon-reload || true
  if systemctl --quiet is-active narad.service; then
    echo "narad: the node runs the previous version until you run 'systemctl restart narad'."
  fi
fi
