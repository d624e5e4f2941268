#!/usr/bin/env bash
# Lints the JavaScript and Python files, except those in lint-exempt.txt: ESLint and ruff check all of them, and tsc and
# mypy check those that are not tests. The linters are installed in the cache on first use.
set -euo pipefail
cd "$(dirname "$0")/../.."

fail() { echo "lint: $1" >&2; exit 1; }

# Prints the files with one of the given extensions, and the executables whose first line names the given interpreter.
list_files() { # extensions interpreter
	{
		git ls-files --cached --others --exclude-standard | grep -E "\.($1)\$" || true
		git grep --untracked -InE "^#!.*\b$2" | sed -n 's/^\([^:.]*\):1:.*/\1/p' || true
	} | sort -u | grep -vxFf scripts/test/lint-exempt.txt | while read -r file; do
		[ ! -f "$file" ] || echo "$file"
	done
}

without_tests() { grep -vE '(^|/)(testdata|tests?)/|^e2e/|(^|/)test_[^/]*$|[._]test\.[a-z]+$' || true; }

lint_javascript() {
	local files sources modules errors
	files=$(list_files 'js|mjs|cjs' node)
	[ -n "$files" ] || return 0
	modules=$(scripts/fetch/node.sh tools/lint) || fail "npm could not install ESLint and tsc"
	NODE_PATH=$modules "$modules/.bin/eslint" --config tools/lint/eslint.config.cjs --max-warnings 0 $files ||
		fail "ESLint found the problems above"

	# The linters' own configuration imports packages that exist only in the cache.
	sources=$(without_tests <<<"$files" | grep -v '^tools/lint/' || true)
	[ -n "$sources" ] || return 0
	errors=$("$modules/.bin/tsc" --noEmit --allowJs --checkJs --strict --skipLibCheck --pretty false --target esnext \
		--module preserve --moduleDetection force --typeRoots "$modules/@types" --types node $sources) && return 0
	# tsc also checks the exempt files that a new file imports. An error's first line begins with its file name, and its
	# further lines are indented.
	errors=$(awk 'NR == FNR { exempt[$0]; next } /^[^ ]/ { split($0, part, "("); skip = part[1] in exempt } !skip' \
		scripts/test/lint-exempt.txt - <<<"${errors:-tsc failed without a message}")
	[ -z "$errors" ] || { echo "$errors"; fail "tsc found the problems above"; }
}

run_ruff() {
	"$python_linters/bin/ruff" check --quiet --no-cache "$@" || fail "ruff found the problems above"
	"$python_linters/bin/ruff" format --quiet --no-cache --diff "$@" ||
		fail "the files above are not formatted: in $PWD, run $python_linters/bin/ruff format $*"
}

run_mypy() {
	PYTHONPATH=$python_linters python3 -m mypy --no-error-summary --cache-dir "$python_linters/cache" "$@" ||
		fail "mypy found the problems above"
}

lint_python() {
	local files file
	python_linters=$(scripts/fetch/python.sh scripts/test/python-linters.txt) || fail "pip could not install ruff and mypy"
	export PYTHONDONTWRITEBYTECODE=1

	# compat/ is one program with its own configuration.
	(
		cd compat
		files=$(cd .. && list_files py python | sed -n 's|^compat/||p')
		run_ruff $files
		run_mypy --scripts-are-modules $files
	)

	files=$(list_files py python | grep -v '^compat/' || true)
	[ -n "$files" ] || return 0
	run_ruff --config tools/lint/pyproject.toml $files
	# Each file is checked separately because several may have the same name. Errors in imported files are not reported,
	# because those files are either exempt or checked in their turn.
	for file in $(without_tests <<<"$files"); do
		run_mypy --config-file tools/lint/pyproject.toml --follow-imports=silent "$file"
	done
}

lint_javascript
lint_python
