"""Compares what a version says and does with the lists of what users rely on."""

import json
import re
from collections.abc import Iterator, Mapping
from typing import Any

from .run import LISTS, Run

# The services of state/: a field with such a name is an entry of a map.
SERVICES = {"users", "payments", "shop", "lost", "legacy", "merged", "pinned", "gone", "ended"}
MAPS = re.compile(r"\.(services|hosts|shares|tags|guards|routes)$")
KINDS = {
    dict: "object",
    list: "array",
    str: "string",
    bool: "boolean",
    int: "number",
    float: "number",
    type(None): "null",
}

# Whether an answer has these fields depends on timing, so --record leaves them out. The OpenAPI list covers them.
TRANSIENT = re.compile(
    r"^field .*\.(notes\[\]|problems\[\]|unheard\[\]|behind\[\]|behind:string|warnings|loads?\b|late:|failed:"
    r"|failing:|out:|base_weight:|unconfirmed|partial:|servers\[\]\.(agrees|api|clock_offset_ms)"
    r"|services\[\]\.(done|failures)\b)"
)

Found = dict[str, set[str]]  # what is relied on, by request, command or metric


def fields(value: Any, at: str = "", consul: bool = False) -> set[str]:
    """Returns the path and the type of every JSON field, with * for the keys of a map.

    Consul's field names start with a capital letter, and rollcall's own are in snake case.
    """
    name = r"[A-Z][A-Za-z0-9]*" if consul else r"[a-z][a-z0-9_]*"
    found = set()
    if isinstance(value, dict):
        for k, v in value.items():
            entry = MAPS.search(at) or (at == "" and k in SERVICES) or not re.fullmatch(name, k)
            path = f"{at}.*" if entry else f"{at}.{k}"
            found |= {f"{path}:{KINDS[type(v)]}"} | fields(v, path, consul)
    elif isinstance(value, list):
        for v in value:
            found |= {f"{at}[]:{KINDS[type(v)]}"} | fields(v, f"{at}[]", consul)
    return found


def shown(value: Any, consul: bool = False) -> set[str]:
    """The fields of JSON as the lists have them."""
    return {f"field {f}" for f in fields(value, consul=consul)}


def within(want: Any, got: Any, at: str = "") -> Iterator[str]:
    """What of want is not in got: each field with its value, and all elements of arrays in their order."""
    if isinstance(want, dict) and isinstance(got, dict):
        for k, v in want.items():
            if k not in got:
                yield f"{at}.{k} is missing"
            else:
                yield from within(v, got[k], f"{at}.{k}")
    elif isinstance(want, list) and isinstance(got, list) and len(want) == len(got):
        for i, (w, g) in enumerate(zip(want, got, strict=True)):
            yield from within(w, g, f"{at}[{i}]")
    elif want != got:
        yield f"{at} is {json.dumps(got)[:120]}, was {json.dumps(want)[:120]}"


def extend(name: str, found: Mapping[str, Any]) -> None:
    """Adds to a list and never removes from it. Each entry gets its own line, so that a diff shows what was added."""
    path = LISTS / f"{name}.json"
    value = merged(read(name) if path.exists() else {}, found)
    path.write_text(json.dumps(value, indent=0, sort_keys=True, separators=(",", ":")) + "\n")


def merged(old: Any, new: Any) -> Any:
    if isinstance(old, dict):
        return {**new, **{key: merged(value, new[key]) if key in new else value for key, value in old.items()}}
    return sorted({*old, *new}) if isinstance(old, list) else old


def read(name: str) -> Any:
    return json.loads((LISTS / f"{name}.json").read_text())


def compare(run: Run, name: str, got: Mapping[str, set[str]]) -> None:
    """All that the list of this name has must be in got."""
    if run.record:
        extend(name, {k: sorted(one for one in v if not TRANSIENT.search(one)) for k, v in got.items()})
    gone: dict[str, list[str]] = {}  # by field: one that is missing in many answers is reported once
    for key, was in read(name).items():
        if not run.holds(key in got, f"{name}: {key} is gone"):
            continue
        missing = [one for one in was if one not in got[key]]
        parents = tuple(m.split(":")[0] + end for m in missing for end in ".[")
        for one in was:
            if one not in missing:
                run.holds(True, "")
            elif not one.startswith(parents):
                leaf = re.sub(r"^(field|request|answer \d+) .*?([^.]*)$", r"\1 \2", one)
                gone.setdefault(leaf, []).append(f"{key} ({one})")
    for leaf, where in sorted(gone.items()):
        others = f" and {len(where) - 1} others" if len(where) > 1 else ""
        run.holds(False, f"{name}: {leaf} is gone from {where[0]}{others}")
