#!/bin/sh
# Even a purge keeps /var/lib/narad, the user who owns it, and /etc/narad/secrets.env, whose cluster
# secret decrypts the access keys in the data.
set -e

if [ -d /run/systemd/system ]; then
  systemctl daemon-reload || true
fi
