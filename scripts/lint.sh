#!/bin/bash
# Runs ruff and mypy --strict on Python files, and shellcheck on shell scripts, except for the files of
# scripts/lint-exempt.txt. Runs `npm run lint` in every folder whose package.json has that script.
# Runs every check, also after one has failed. `make check` installs the programs.
set -u
cd "$(dirname "$0")/.." || exit
cache=${ISOTHERM_CACHE:-$HOME/.cache/isotherm}
python=() shell=() node=() failed=()
declare -A typed=()

if ! files=$(git -c core.quotePath=false ls-files --cached --others --exclude-standard); then
    exec scripts/skip.sh "scripts were not linted: git cannot list the files"
fi
while IFS= read -r file; do
    [ -f "$file" ] || continue
    first=
    LC_ALL=C IFS= read -r -n 80 first <"$file"
    if [[ $file == *.py || $first =~ ^#!.*[/\ ]python ]]; then
        python+=("$file")
        case $file in
        # These tests have no type annotations, and the package and its programs are checked below.
        deploy/tests/test_files.py | client/tests/* | client/python/* | client/examples/metering/* | scripts/demo-invoice.py) ;;
        *) typed[$(dirname "$file")]+=$file$'\n' ;;
        esac
    elif [[ /$file == */package.json ]]; then
        if python3 -c 'import json, sys; sys.exit("lint" not in json.load(sys.stdin).get("scripts", {}))' <"$file"; then
            node+=("$(dirname "$file")")
        fi
    elif [[ $file == *.sh || $first =~ ^#!.*[/\ ](bash|dash|sh)($|\ ) ]]; then
        shell+=("$file")
    fi
done < <(grep -vxFf scripts/lint-exempt.txt <<<"$files")

# check PROGRAM ARGUMENT...
check() {
    if command -v "$1" >/dev/null 2>&1; then
        "$@" || failed+=("$1")
    else
        scripts/skip.sh "$1 is not installed" || failed+=("$1")
    fi
}

[ ${#python[@]} = 0 ] || check ruff check --quiet --no-cache -- "${python[@]}"
# A folder at a time, because scripts in different folders can have the same name. Imports can be exempt files.
for folder in "${!typed[@]}"; do
    mapfile -t group <<<"${typed[$folder]%$'\n'}"
    # A script imports from its own folder, and may use the clusters of the benchmark harness.
    [ -f "$folder/__init__.py" ] && imports='' || imports=$folder:benches
    # The libraries of a folder are not installed for this, so they and their decorators have no types.
    libraries=()
    [ ! -f "$folder/requirements.txt" ] || libraries=(--no-site-packages --ignore-missing-imports --allow-untyped-decorators)
    MYPYPATH=$imports check mypy --strict --scripts-are-modules --follow-imports=silent --no-error-summary \
        --cache-dir "$cache/mypy" "${libraries[@]}" -- "${group[@]}"
done
if scripts/deps.sh package-tools; then
    # This mypy has the types of the libraries beside it.
    "$(scripts/deps.sh --dir package-tools)/newest/bin/mypy" --strict --no-error-summary --cache-dir "$cache/mypy-package" \
        --config-file client/python/pyproject.toml client/python/src client/examples/metering scripts/demo-invoice.py ||
        failed+=("mypy of client/python")
else
    scripts/skip.sh "the types of client/python were not checked: its libraries could not be installed" || failed+=(mypy)
fi
if scripts/deps.sh node; then
    for folder in "${node[@]}"; do
        scripts/deps.sh --node-modules "$folder" && npm run --silent --prefix "$folder" lint || failed+=("npm run lint in $folder")
    done
else
    scripts/skip.sh "JavaScript and TypeScript were not linted: Node.js is missing or too old" || failed+=(npm)
fi
[ ${#shell[@]} = 0 ] || check shellcheck --external-sources -- "${shell[@]}"

if [ ${#failed[@]} -gt 0 ]; then
    printf 'failed: %s\n' "${failed[@]}" >&2
    exit 1
fi
