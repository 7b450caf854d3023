#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
# Checks the archive of `make dist`, and runs it with and without the system's time zones and OpenSSL
# files. It deletes those, so `make test SUITE=dist` runs it in throwaway chroots.
set -euxo pipefail
tests=$(cd "$(dirname "$0")" && pwd)
archive=$1
home='/opt/any folder'

check_contents() {
    (cd "$(dirname "$archive")" && sha256sum --check SHA256SUMS)
    [ "$(tar --full-time -tvf "$archive" | awk '{ print $2, $4, $5 }' | sort -u | wc -l)" = 1 ]
    tar -tf "$archive" | tr / '\1' | LC_ALL=C sort --check
    [ -s "${archive%.tar.gz}-debug.tar.xz" ]
    cd "$home"
    sha256sum --quiet --check SHA256SUMS
    [ "$(find . ! -type d | wc -l)" = $(($(wc -l <SHA256SUMS) + 1)) ]

    local bill=share/doc/tidegate/sbom.cdx.json file
    cmp $bill "${archive%.tar.gz}.cdx.json"
    for file in bin/* lib/tidegate/*; do
        grep -F -A 4 "\"$file\"" $bill | grep "$(sha256sum <"$file" | cut -c -64)" >/dev/null
    done
    sed -n 's/.*"see \(.*\)"/\1/p' $bill | xargs ls >/dev/null
    grep -o 'upstream=[^"]*' $bill | sed 's/^upstream=/    /; s/%40/=/; s/%3A/:/g; s/%2B/+/g' |
        { ! grep -vxFf share/doc/tidegate/SOURCES.txt; }
    grep -q '^    raft[ =]' share/doc/tidegate/SOURCES.txt
    grep -Eq '^    (rdkafka |librdkafka=)' share/doc/tidegate/SOURCES.txt
    # Even a minimal system has some of the libraries. Only those of glibc may be used.
    ldd bin/* | grep ' => ' | grep -vF " => $home/" |
        { ! grep -vE '^\slib(c|dl|m|pthread|resolv|rt)\.so'; }
}

# load_with_tls NAME: leaves a node running, as an unprivileged user, until `stop`.
load_with_tls() {
    TIDEGATE_TLS_CA_FILE=/tmp/certs/ca.crt TIDEGATE_TLS_CERT_FILE=/tmp/certs/node.crt \
        TIDEGATE_TLS_KEY_FILE=/tmp/certs/node.key \
        setpriv --reuid nobody --regid nogroup --clear-groups tidegate start --dir "/tmp/$1" &
    node=$!
    TIDEGATE_CA_FILE=/tmp/certs/ca.crt timeout 60 "$tests/load.sh"
}

stop() {
    kill "$node"
    wait "$node"
}

# The command line and the S3 client accept (yes) or refuse (no) the node's certificate.
expect_trust() {
    local url=https://127.0.0.1:8030 output
    for command in "node list --url $url" 'backup verify s3://bucket/prefix --retry 0'; do
        # shellcheck disable=SC2086 # a list of words
        output=$(AWS_EC2_METADATA_DISABLED=true AWS_ENDPOINT_URL=$url tidegate $command 2>&1 || true)
        case $1:$output in
        no:*'local issuer certificate'* | yes:*yes* | yes:*'HTTP 40'*) ;;
        *) return 1 ;;
        esac
    done
}

if [ $# = 1 ]; then exec unshare --net "$0" "$archive" isolated; fi
# `ip link set lo up`, without installing anything.
perl -MSocket -e 'socket(S, AF_INET, SOCK_DGRAM, 0); ioctl(S, 0x8914, $_ = pack("a16 s x22", "lo", 1)) or die'

mkdir "$home"
tar -xf "$archive" -C "$home" --strip-components=1
(set +x && check_contents)
ln -s "$home/bin/tidegate" /usr/bin/tidegate
grep '^ExecStart="/usr/local/bin/tidegate-mirror"' "$home/lib/systemd/system/tidegate-mirror@.service"
tidegate cert create-ca --dir /tmp/certs
tidegate cert create-node --dir /tmp/certs --name node 127.0.0.1
chown -R nobody /tmp/certs

load_with_tls first
expect_trust no
SSL_CERT_FILE=/tmp/certs/ca.crt expect_trust yes
cat /tmp/certs/ca.crt >>"$home/share/tidegate/ca-certificates.crt"
expect_trust no # the system's authorities replace the archive's
stop

mv /etc/ssl/certs/ca-certificates.crt /tmp
rm -rf /usr/share/zoneinfo /etc/ssl /usr/lib/ssl /usr/lib/*/ossl-modules
load_with_tls second
expect_trust yes
install -D /tmp/ca-certificates.crt /etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem # as in Fedora
expect_trust no
stop
