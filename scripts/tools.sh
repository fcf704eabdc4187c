#!/bin/sh
# Installs the programs of scripts/tools.txt into a directory of their own. Compiling them would take many
# minutes.
#
#   scripts/tools.sh          installs the programs if they are missing
#   scripts/tools.sh --dir    prints their directory, and installs nothing
set -eu
cd "$(dirname "$0")/.."

list=scripts/tools.txt
tools=${ISOTHERM_CACHE:-$HOME/.cache/isotherm}/tools
dir=$tools/$(sha256sum $list | cut -c1-12)
if [ "${1:-}" = --dir ]; then
    echo "$dir"
    exit 0
fi
[ -d "$dir" ] && exit 0

mkdir -p "$tools"
exec 9>"$tools/lock"
flock 9
[ -d "$dir" ] && exit 0

build=$(mktemp -d "$tools/build.XXXXXX")
trap 'rm -rf "$build"' EXIT
trap 'exit 130' INT TERM
echo "installing the programs of $list into $dir" >&2
# Debian's python3 can create an environment with pip only if the package python3-venv is installed.
python3 -c 'import ensurepip, venv' 2>/dev/null || scripts/install-packages.sh python3-venv
python3 -m venv "$build/python"
"$build/python/bin/pip" install --quiet --disable-pip-version-check --only-binary :all: --no-deps \
    --require-hashes --requirement $list
mkdir "$build/programs"
for program in cargo-deny cargo-nextest cargo-shear ruff taplo typos; do
    file=$build/python/bin/$program
    [ ! -e "$file" ] || mv "$file" "$build/programs/"
done
# mypy is a Python package, and the launcher that pip wrote names the temporary environment.
mv "$build"/python/lib/python*/site-packages "$build/programs/lib"
cat >"$build/programs/mypy" <<'END'
#!/bin/sh
PYTHONPATH=$(dirname "$0")/lib exec python3 -m mypy "$@"
END
chmod +x "$build/programs/mypy"
mv "$build/programs" "$dir"
