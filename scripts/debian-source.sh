#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Downloads the upstream tarball of a source package from another Debian suite.
#
#   scripts/debian-source.sh SUITE PACKAGE FOLDER
#
# Uses the mirror that apt is configured with, but private state, so it needs no root and leaves the
# system's package lists alone.
set -eu
export LC_ALL=C

suite=$1
package=$2
folder=$3
keyring=/usr/share/keyrings/debian-archive-keyring.gpg

# shellcheck disable=SC1091
release=$(. /etc/os-release && echo "${VERSION_CODENAME:-}")
[ -n "$release" ] || {
    echo "debian-source: /etc/os-release has no VERSION_CODENAME" >&2
    exit 1
}

private=$(mktemp -d)
trap 'rm -rf "$private"' EXIT
mkdir -p "$private/state/lists/partial" "$private/cache/archives/partial"

private_apt() {
    apt-get -o Dir::State="$private/state" -o Dir::State::status=/var/lib/dpkg/status \
        -o Dir::Cache="$private/cache" -o APT::Sandbox::User="$(id -un)" "$@"
}

# shellcheck disable=SC2016 # these are apt's variables
debian_mirrors() {
    "$1" indextargets --format '$(ORIGIN)|$(CODENAME)|$(COMPONENT)|$(REPO_URI)' |
        awk -F '|' -v release="$release" \
            '$1 == "Debian" && $2 == release && $3 == "main" && !seen[$4]++ { print $4 }'
}

archives=$(debian_mirrors apt-get)
if [ -z "$archives" ]; then # container images ship without package lists
    private_apt update
    archives=$(debian_mirrors private_apt)
fi
[ -n "$archives" ] || {
    echo "debian-source: apt has no Debian mirror for $release (main)" >&2
    exit 1
}

options=
if [ -e $keyring ]; then options="[signed-by=$keyring] "; fi

cd "$folder"
for archive in $archives; do
    echo "deb-src $options$archive $suite main" >"$private/sources.list"
    set -- -o Dir::Etc::sourcelist="$private/sources.list" -o Dir::Etc::sourceparts=/dev/null
    echo "debian-source: $package from $archive $suite"
    if private_apt "$@" update && private_apt "$@" source --download-only --tar-only "$package"; then
        exit 0
    fi
done
echo "debian-source: could not download $package from $suite" >&2
exit 1
