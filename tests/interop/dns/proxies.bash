# shellcheck shell=bash
# The common part of the stories with tests/interop/witness/proxies.py, which source this file.
# nginx follows SRV records from 1.27.3 on, and Debian 12 has 1.22. So that nginx comes from conda-forge, unless the
# variable NGINX_WITH_SRV names one.
PATH=$PATH:/usr/sbin
readonly NGINX_VERSION=1.31
readonly NGINX_FOLDER=${XDG_CACHE_HOME:-$HOME/.cache}/nacre-tests/nginx-$NGINX_VERSION
export NGINX_WITH_SRV=${NGINX_WITH_SRV:-$NGINX_FOLDER/sbin/nginx}

# print_missing TOOL...
print_missing() {
    local tool
    for tool in "$@"; do command -v "$tool" >/dev/null || echo "$tool"; done
}

proxies_needs() {
    print_missing haproxy dig
    command -v "$NGINX_WITH_SRV" >/dev/null || print_missing micromamba
}

# Several stacks may be built at once, so this takes a lock.
proxies_build() {
    mkdir -p "$(dirname "$NGINX_FOLDER")"
    {
        python3 -B "$(dirname "${BASH_SOURCE[0]}")/../../runner/portable.py" lock 9
        "$NGINX_WITH_SRV" -v ||
            micromamba create --yes --prefix "$NGINX_FOLDER" --override-channels -c conda-forge "nginx=$NGINX_VERSION"
    } 9>"$NGINX_FOLDER.lock"
}
