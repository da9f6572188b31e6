"""Reads the API definition: election_agent.proto with its comments, methods.def and error.def."""
import dataclasses
import pathlib
import re
import subprocess
import tempfile
import textwrap
from typing import Any

from google.protobuf import descriptor_pb2  # type: ignore[import]

ROOT = pathlib.Path(__file__).resolve().parent.parent
FIRST_SPARSE_FIELD = 200  # as in src/api/codec/json_encode.c


@dataclasses.dataclass
class Field:
    name: str
    type: str  # a scalar type of protobuf, or the name of a message
    repeated: bool
    sparse: bool  # omitted from JSON responses when empty
    text: str
    unit: str
    range: list[int]
    required: bool
    default: Any  # None: the field is required, or unset differs from every value


@dataclasses.dataclass
class Message:
    text: str
    fields: list[Field]


@dataclasses.dataclass
class Example:
    target: str
    body: str
    response: str


@dataclasses.dataclass
class Method:
    service: str
    name: str
    request: str
    response: str
    client_streams: bool
    server_streams: bool
    paragraphs: list[str]  # the first is the summary
    errors: dict[str, str]
    example: Example
    verb: str
    paths: list[str]
    answer: str
    role: str
    retry: bool


@dataclasses.dataclass
class Page:
    path: str
    on_admin_port: bool
    public: bool


@dataclasses.dataclass
class Api:
    conventions: str
    methods: list[Method]
    messages: dict[str, Message]
    pages: list[Page]
    errors: dict[str, tuple[int, str]]  # name: HTTP status, text


def rows(path: str, macro: str) -> list[list[str]]:
    """The arguments of each use of `macro` in a .def file."""
    found = re.findall(rf"^{macro}\((.*?)\)$", (ROOT / path).read_text(), re.MULTILINE | re.DOTALL)
    return [[cell.strip('"') for cell in re.findall(r'"[^"]*"|[^\s,]+', row)] for row in found]


def read_field(field: Any, comment: str) -> Field:
    match = re.fullmatch(r"(.+?)(?: Unit: (\w+)\.)?(?: Range: (\d+) to (\d+)\.)?(?: Default: (\w+)\.|( Required\.))?",
                         " ".join(comment.split()))
    if not match:
        raise ValueError(f"field {field.name} needs a comment")
    text, unit, low, high, stated, required = match.groups()
    kind = field.type_name.rpartition(".")[2] or field.Type.Name(field.type).removeprefix("TYPE_").lower()
    default: Any = None
    if stated:
        default = int(stated) if kind.startswith("int") else stated
    elif not required and not field.HasField("oneof_index"):
        default = {"string": "", "bool": False, "uint64": "0"}.get(kind, 0)
    return Field(field.name, kind, field.label == field.LABEL_REPEATED, field.number >= FIRST_SPARSE_FIELD, text,
                 unit or "", [int(low), int(high)] if low else [], bool(required), default)


def read_method(method: Any, comment: str, row: list[str]) -> Method:
    _, service, name, _, _, verb, path, short_path, answer, _, role, _, retry = row
    match = re.fullmatch(rf"(.+)\n\nExample: {verb} (\S+) ?([^\n]*)\n(.+)", comment, re.DOTALL)
    if not match:
        raise ValueError(f'the comment of {name} must end with "Example: {verb} PATH [BODY]" and a response')
    paragraphs, errors = [], {}
    for paragraph in match[1].split("\n\n"):
        paragraph = "\n".join(" ".join(item.split()) for item in re.split(r"\n(?=- )", paragraph))  # one line per list item
        if error := re.fullmatch(r"Error (\w+): (.+)", paragraph):
            errors[error[1]] = error[2]
        else:
            paragraphs.append(paragraph)
    return Method(service, name, method.input_type.rpartition(".")[2], method.output_type.rpartition(".")[2],
                  method.client_streaming, method.server_streaming, paragraphs, errors,
                  Example(match[2], match[3], textwrap.dedent(match[4])), verb,
                  [p for p in (path, short_path) if p != "NULL"], answer, role.lower(), retry == "true")


def load() -> Api:
    with tempfile.NamedTemporaryFile() as out:
        subprocess.run(["protoc", "--include_source_info", "-o", out.name, "election_agent.proto"], cwd=ROOT / "api", check=True)
        file = descriptor_pb2.FileDescriptorSet.FromString(out.read()).file[0]
    # A path alternates field numbers of descriptor.proto with indexes: 4 is a message, 6 a service, 2 a member.
    comments = {tuple(at.path): textwrap.dedent(at.leading_comments).strip() for at in file.source_code_info.location}
    table = {row[2]: row for row in rows("src/api/methods.def", "METHOD")}
    return Api(
        (ROOT / "api/conventions.md").read_text(),
        [read_method(method, comments[6, i, 2, j], table[method.name])
         for i, service in enumerate(file.service) for j, method in enumerate(service.method)],
        {message.name: Message(comments[4, i], [read_field(f, comments[4, i, 2, j]) for j, f in enumerate(message.field)])
         for i, message in enumerate(file.message_type)},
        [Page(row[0], row[1] == "true", row[3] == "NOBODY") for row in rows("src/api/methods.def", "PAGE")],
        {row[0]: (int(row[3]), row[1]) for row in rows("src/base/error.def", "E")})
