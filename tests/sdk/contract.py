"""Validation of the responses that the SDK receives against the OpenAPI document."""

import json
import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from jsonschema import Draft202012Validator, FormatChecker, ValidationError
from requests import Response

Json = dict[str, Any]

REPOSITORY = Path(__file__).resolve().parents[2]
SOURCE_DIRECTORY = Path("crates/daemon/docker-api/document")
JSON_TYPES = ("application/json", "application/x-ndjson")
# The keyword under which each part of a schema has the name of the whole, for messages.
ORIGIN = "x-origin"
RFC_3339 = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)")

FORMATS = FormatChecker(formats=[])
FORMATS.checks("date-time")(lambda value: not isinstance(value, str) or bool(RFC_3339.fullmatch(value)))


@dataclass
class Operation:
    name: str
    pattern: re.Pattern[str]
    responses: Json
    file: Path
    # A documented response other than the default error was received, with a valid body if that is JSON.
    is_covered: bool = False


class Contract:
    """The operations of a document, and which of them were validated."""

    def __init__(self, document: Json) -> None:
        self.error_response = document["components"]["responses"]["Error"]
        self.schemas = {name: strict(schema, name) for name, schema in document["components"]["schemas"].items()}
        # Literal paths take precedence over those with parameters.
        paths = sorted(document["paths"].items(), key=lambda item: "{" in item[0])
        self.operations = [
            Operation(
                name=f"{method.upper()} {path}",
                pattern=re.compile(f"{method.upper()} {path_pattern(path)}"),
                responses=fields["responses"],
                file=SOURCE_DIRECTORY / f"{fields['tags'][0]}.yaml",
            )
            for path, item in paths
            for method, fields in item.items()
        ]

    def uncovered(self) -> list[str]:
        return [operation.name for operation in self.operations if not operation.is_covered]

    def check(self, response: Response, stream: bool = False, **_options: Any) -> None:
        """Checks status, media type and body of a response. This is a hook of `requests`."""
        request = f"{response.request.method} {urlsplit(response.url).path}"
        request = re.sub(r" /v[\d.]+/", " /", request)
        operation = next((known for known in self.operations if known.pattern.fullmatch(request)), None)
        assert operation, f"{request} is missing in {SOURCE_DIRECTORY}"
        documented = operation.responses.get(str(response.status_code))
        assert documented or not response.ok, f"{request}: add the status {response.status_code} to {operation.file}"
        media_type = response.headers.get("Content-Type", "").split(";")[0]
        content = (documented or self.error_response).get("content", {})
        has_body = media_type and response.status_code != 101 and response.request.method != "HEAD"
        if has_body or any(known in content for known in JSON_TYPES if response.request.method != "HEAD"):
            is_known = media_type in content or "*/*" in content
            assert is_known, f"{request}: the media type {media_type!r} is not among those in {operation.file}"
        if not has_body or media_type not in JSON_TYPES:
            operation.is_covered |= bool(documented)
            return
        schema = {**strict(content[media_type]["schema"], ""), "components": {"schemas": self.schemas}}
        lines = LineValidator(operation, schema, is_documented=bool(documented))
        if stream:
            lines.observe(response.raw)
        else:
            lines.feed(response.content + b"\n")


class LineValidator:
    """Validates each line of a body as it arrives."""

    def __init__(self, operation: Operation, schema: Json, is_documented: bool) -> None:
        self.operation = operation
        self.validator = Draft202012Validator(schema, format_checker=FORMATS)
        self.is_documented = is_documented
        self.incomplete = b""

    def observe(self, body: Any) -> None:
        """Validates what the SDK reads from a response of urllib3, in either of its ways."""
        read, read_chunked = body.read, body.read_chunked
        body.read = lambda *args, **options: self.feed(read(*args, **options))
        body.read_chunked = lambda *args, **options: map(self.feed, read_chunked(*args, **options))

    def feed(self, data: bytes) -> bytes:
        *lines, self.incomplete = (self.incomplete + data).split(b"\n")
        for line in filter(bytes.strip, lines):
            errors = [cause for error in self.validator.iter_errors(json.loads(line)) for cause in causes(error)]
            assert not errors, "\n".join(sorted({self.describe(error) for error in errors}))
            self.operation.is_covered |= self.is_documented
        return data

    def describe(self, error: ValidationError) -> str:
        name = error.schema[ORIGIN] if isinstance(error.schema, dict) else ""
        source = f"{name} in {file_of(name)}" if name else self.operation.file
        location = "".join(f"/{part}" for part in error.absolute_path) or "/"
        return f"{self.operation.name}, at {location}: {error.message}; correct the response, or {source}"


def path_pattern(path: str) -> str:
    # Names of images contain slashes.
    parameter = ".+" if path.startswith(("/images/", "/distribution/")) else "[^/]+"
    return parameter.join(map(re.escape, re.split(r"\{\w+\}", path)))


def strict(schema: Json, name: str) -> Json:
    """Returns a schema that refuses undocumented fields. The document allows them, for later versions."""
    result = {**schema, ORIGIN: name}
    for keyword in ("items", "additionalProperties"):
        if keyword in schema:
            result[keyword] = strict(schema[keyword], name)
    if "anyOf" in schema:
        result["anyOf"] = [strict(alternative, name) for alternative in schema["anyOf"]]
    if "properties" in schema:
        result["properties"] = {field: strict(value, name) for field, value in schema["properties"].items()}
        result.setdefault("additionalProperties", False)
    return result


def causes(error: ValidationError) -> Iterator[ValidationError]:
    """Yields the errors in the alternatives of a failed `anyOf`, except that a value is not null."""
    if not error.context:
        yield error
    for cause in error.context or []:
        if cause.validator_value != "null":
            yield from causes(cause)


def file_of(schema: str) -> Path:
    files = (REPOSITORY / SOURCE_DIRECTORY).iterdir()
    found = next((file.name for file in files if f"\n    {schema}:" in file.read_text()), "")
    return SOURCE_DIRECTORY / found
