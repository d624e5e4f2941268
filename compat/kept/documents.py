"""What the OpenAPI document and the metrics of an EDS server promise."""

import re
from typing import Any

from .lists import Found


def metrics(text: str, prefix: str = "rollcall_") -> Found:
    """The type and the labels of each metric whose name has the prefix."""
    got: Found = {}
    for name, what in re.findall(rf"(?m)^# TYPE ({prefix}\S+) (\S+)", text):
        got[name] = {f"type {what}"}
    for name, labels in re.findall(rf"(?m)^({prefix}\w+)(?:\{{(.*)\}})? ", text):
        base = name if name in got else re.sub(r"_(bucket|sum|count)$", "", name)
        got.setdefault(base, set()).update(f"label {label}" for label in re.findall(r'(\w+)="', labels or ""))
    return got


def openapi(doc: Any) -> Found:
    """For each route its parameters, the fields of its requests with their values, and the fields of its answers."""
    got: Found = {}
    for path, item in doc["paths"].items():
        for method in item.keys() & {"get", "put", "post", "delete", "patch"}:
            op = item[method]
            out = set()
            for p in item.get("parameters", []) + op.get("parameters", []):
                p = resolve(doc, p)
                out.add(f"parameter {p['name']} in {p['in']}")
            for t, media in resolve(doc, op.get("requestBody", {})).get("content", {}).items():
                out |= {f"request {t}"} | schema_fields(doc, media.get("schema", {}), "request", True)
            for status, answer in op["responses"].items():
                for t, media in resolve(doc, answer).get("content", {}).items():
                    if "problem" not in t:
                        out |= schema_fields(doc, media.get("schema", {}), f"answer {status} ", False)
            got[f"{method.upper()} {path}"] = out
    return got


def resolve(doc: Any, value: Any) -> Any:
    """Follows $ref."""
    while "$ref" in value:
        at = doc
        for part in value["$ref"][2:].split("/"):
            at = at[part]
        value = at
    return value


def schema_fields(doc: Any, schema: Any, at: str, values: bool, above: frozenset[str] = frozenset()) -> set[str]:
    """The paths of a schema's fields, and the values that they may have; above has the schemas that this one is in."""
    ref = schema.get("$ref")
    if ref in above:
        return set()
    if ref:
        above |= {ref}
    schema = resolve(doc, schema)
    parts = [(at, part) for kind in ("allOf", "oneOf", "anyOf") for part in schema.get(kind, [])]
    parts += [(f"{at}.{k}", v) for k, v in schema.get("properties", {}).items()]
    found = {f"{at}.{k}" for k in schema.get("properties", {})}
    if values:
        found |= {f"{at} = {v}" for v in schema.get("enum", [])}
    if isinstance(schema.get("additionalProperties"), dict):
        parts.append((f"{at}.*", schema["additionalProperties"]))
    if "items" in schema:
        parts.append((f"{at}[]", schema["items"]))
    for where, part in parts:
        found |= schema_fields(doc, part, where, values, above)
    return found
