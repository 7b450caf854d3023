#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
# Installs a package, takes a load with its configuration, and purges it. It changes the system, so
# `make test SUITE=package` runs it in throwaway chroots.
set -euxo pipefail
export DEBIAN_FRONTEND=noninteractive
tests=$(cd "$(dirname "$0")" && pwd)
package=$1

take_load() {
    ip link set lo up
    "$1/systemctl" enable --now tidegate-coordinator tidegate-participant
    export TIDEGATE_CA_FILE=/etc/tidegate/ca.crt TIDEGATE_PASSWORD=password
    "$1/load.sh"
}

apt-get install -qq --no-install-recommends "$package" >/dev/null
for program in tidegate tidegate-coordinator tidegate-participant tidegate-mirror; do
    $program --version
done
grep '^ExecStart="/usr/bin/tidegate-mirror"' /usr/lib/systemd/system/tidegate-mirror@.service
apt-get install -qq --no-install-recommends iproute2 >/dev/null

cd /etc/tidegate
[ "$(stat -c '%U:%G %a' .)" = 'root:tidegate 750' ]
tidegate cert create-ca --dir /tmp/certs
tidegate cert create-node --dir /tmp/certs --name node 127.0.0.1
install -g tidegate -m 640 /tmp/certs/{ca.crt,node.crt,node.key} .
echo password >root-password
head -c 32 /dev/urandom | base64 >cluster-secret
printf '%s\n' advertise_host=127.0.0.1 bootstrap=true bootstrap_wait_s=0 >>coordinator.conf
echo advertise_host=127.0.0.1 >>participant.conf
dpkg --install "$package" # an upgrade keeps the configuration

export -f take_load
timeout 120 unshare --net bash -euxc "take_load $tests"

dpkg --purge tidegate
[ ! -e coordinator.conf ]
[ -d /var/lib/tidegate/participant/meta ]
