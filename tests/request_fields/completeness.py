"""The comparison of the fields that were sent with those of the OpenAPI document."""

from collections.abc import Iterator
from typing import Any

from case import Object


def unsent_fields(document: Object, sent: dict[str, list[Object]]) -> Iterator[str]:
    """Yields the fields in requests of Docker's operations that no case has set."""
    for path, operations in document["paths"].items():
        for operation in operations.values():
            body = operation.get("requestBody", {}).get("content", {}).get("application/json")
            if body and not operation.get("x-drover-extension"):
                yield from (f"{path} {field}" for field in unset(document, body["schema"], sent.get(path, []), "$"))


def unset(document: Object, schema: Object, values: list[Any], path: str) -> Iterator[str]:
    if "$ref" in schema:
        schema = document["components"]["schemas"][schema["$ref"].rpartition("/")[2]]
    if not values:
        yield path
        return
    objects = [value for value in values if isinstance(value, dict)]
    for alternative in schema.get("anyOf", []) + schema.get("allOf", []):
        yield from unset(document, alternative, values, path)
    for name, field in schema.get("properties", {}).items():
        yield from unset(document, field, [value[name] for value in objects if name in value], f"{path}.{name}")
    if isinstance(schema.get("additionalProperties"), dict) and (
        items := [item for value in objects for item in value.values()]
    ):
        yield from unset(document, schema["additionalProperties"], items, f"{path}.*")
    if "items" in schema and (items := [item for value in values if isinstance(value, list) for item in value]):
        yield from unset(document, schema["items"], items, f"{path}.*")
