#!/usr/bin/env bash
# Copies the manual into the given directory, for the packages and archives. Run it in the root of the checkout. Files
# keep their relative paths, so that the manual's links and the docs/ paths in messages work there too.
set -euo pipefail
out=$1

paths=(docs examples envoy/*.yaml README.md CHANGELOG.md)
# The manual links to these files too. Its links to source code, tests and design/ work only in a checkout.
paths+=(CONTRIBUTING.md SECURITY.md eds/internal/api/openapi.yaml)
paths+=(packaging/grafana/rollcall.json packaging/prometheus/rules.yaml packaging/systemd/strict.conf)

# Following the examples leaves keys and packages in their directories, and those must not be published. A tree without
# .git has no list of tracked files, so the names that .gitignore lists for the examples are left out instead.
list_files() {
	if [ -e .git ]; then
		git ls-files -z -- "${paths[@]}"
	else
		find "${paths[@]}" \( -name certs -o -name gossip.key -o -name '*.deb' -o -name __pycache__ \) -prune -o -type f -print0
	fi
}

# The modes are fixed, because those of a checkout depend on its owner's umask.
list_files | while IFS= read -r -d '' file; do
	[ -e "$file" ] || continue # Git still lists a deleted file until the deletion is staged.
	mode=644
	[ ! -x "$file" ] || mode=755
	install -D -m $mode "$file" "$out/$file"
done
