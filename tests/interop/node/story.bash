#!/usr/bin/env bash
# The story of the npm package nacos: story.bash VERSION WORD..., for the stacks node-VERSION (see tests/interop/run).
# Each stack has its own package.json and package-lock.json. The package nacos accepts later versions of nacos-config
# and nacos-naming, which contain the clients, so the package.json of an older version must override both.
set -eu
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
stack=$here/../node-$1
shift

case "$1" in
    needs)
        for tool in node npm python3; do
            command -v "$tool" >/dev/null || echo "$tool"
        done
        ;;
    build)
        mkdir -p "$2"
        # A copy of the list of packages. It is written when all of them are installed.
        if ! cmp -s "$stack/package-lock.json" "$2/installed.json"; then
            cp "$stack/package.json" "$stack/package-lock.json" "$2/"
            npm ci --prefix "$2" --silent --no-audit --no-fund --ignore-scripts
            cp "$stack/package-lock.json" "$2/installed.json"
        fi
        ;;
    run)
        export HOME=$3 NODE_PATH=$4/node_modules
        exec python3 -B "$here/../witness/configs.py" --short-texts "$2" node "$here/configs.js" --beside \
            python3 -B "$here/../witness" "$2" interop-node node "$here/story.js"
        ;;
esac
