# The common part of the stories in Python, which source this file. Each has a list of packages, requirements.txt.

# python_needs [MINOR]: prints what is missing. MINOR names the oldest Python 3 that can run the client.
python_needs() {
    if ! command -v python3 >/dev/null; then
        echo python3
    elif ! python3 -c "import sys; sys.exit(sys.version_info < (3, ${1:-9}))"; then
        echo "Python-3.${1:-9}"
    elif ! python3 -c 'import ensurepip, venv' 2>/dev/null; then
        echo python3-venv
    fi
}

# python_build DIR REQUIREMENTS: makes DIR/venv with the packages of the file REQUIREMENTS.
python_build() {
    # A copy of the list of packages. It is written when all of them are installed.
    cmp -s "$2" "$1/requirements.txt" && return
    rm -rf "$1/venv"
    python3 -m venv "$1/venv" && "$1/venv/bin/pip" install --quiet --disable-pip-version-check -r "$2" &&
        cp "$2" "$1/requirements.txt"
}
