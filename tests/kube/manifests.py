"""Reads the manifests as Helm and kustomize would: the part of both that ours use, and nothing silently else."""
import copy
import functools
import json
import pathlib
import re
import shutil

import yaml

DEPLOY = pathlib.Path(__file__).resolve().parents[2] / "deploy"
CHART = DEPLOY / "helm/election-agent"


@functools.cache
def parsed(text):
    return list(yaml.load_all(text, yaml.CSafeLoader))


def load_all(text):
    return copy.deepcopy(parsed(text))


def load(text):
    return next(iter(load_all(text)), None)


# --- Helm's templates: if, range, with, define, include, variables and the functions below. There is no cluster to look up. ---

TAG = re.compile(r"(\s*)\{\{(-?)\s*(.*?)\s*(-?)\}\}(\s*)", re.S)
WORD = re.compile(r'"(?:[^"\\]|\\.)*"|[()|]|[^\s()|]+')


def tokens(text):
    at = 0
    for m in TAG.finditer(text):
        before, left, code, right, after = m.groups()
        yield "text", text[at:m.start()] + ("" if left else before)
        if not code.startswith("/*"):
            yield "code", code
        if right:
            at = m.end()
        else:
            at = m.end() - len(after)
    yield "text", text[at:]


def parse(stream):
    """A list of nodes up to `end` or `else`; and which of them ended it."""
    nodes = []
    for kind, text in stream:
        if kind == "text":
            nodes.append(("text", text))
            continue
        word = text.split()[0]
        if word in ("end", "else"):
            return nodes, text
        if word in ("if", "range", "with", "define"):
            nodes.append(branch(word, text, stream))
        else:
            nodes.append(("value", text))
    return nodes, None


def branch(word, text, stream):
    inner, ended = parse(stream)
    other = []
    if ended and ended.startswith("else if"):
        other = [branch("if", ended[len("else "):], stream)]
    elif ended == "else":
        other, ended = parse(stream)
        assert ended == "end", f"{text} without end"
    else:
        assert ended == "end", f"{text} without end"
    return word, text[len(word):].strip(), inner, other


def go_text(value):
    """As Go's templates print a value. Helm reads numbers of a file as floats, which turn into 1e+06 from a million on."""
    if isinstance(value, (int, float)) and not isinstance(value, bool):
        if abs(value) < 1e6:
            return "%.15g" % value
        digits, exponent = f"{value:.15e}".split("e")
        return f"{digits.rstrip('0').rstrip('.')}e{exponent}"
    return "true" if value is True else "false" if value is False else "" if value is None else str(value)


def json_text(value):
    return json.dumps(int(value) if isinstance(value, float) and value.is_integer() else value)


def kind_of(value):
    return {str: "string", bool: "bool", int: "float64", float: "float64", dict: "map", list: "slice"}[type(value)]


class Refused(Exception):
    """The chart's own words for values that it does not take."""


def fail(words):
    raise Refused(words)


def dig(*arguments):
    *keys, fallback, found = arguments
    for key in keys:
        if key not in found:
            return fallback
        found = found[key]
    return found


def merged(base, over):
    if not isinstance(base, dict) or not isinstance(over, dict):
        return over
    return {**base, **{k: merged(base.get(k), v) for k, v in over.items()}}


FUNCTIONS = {
    "b64dec": lambda text: text and fail("there are no Secrets without a cluster"),
    "concat": lambda *lists: sum(lists, []),
    "default": lambda fallback, value: value or fallback,
    "dict": lambda *pairs: dict(zip(pairs[::2], pairs[1::2])),
    "dig": dig,
    "div": lambda a, b: a // b,
    "float64": lambda text: float(text or 0),
    "fromYaml": load,
    "fromYamlArray": load,
    "has": lambda item, items: item in items,
    "hasKey": lambda table, key: key in table,
    "int": int,
    "list": lambda *items: list(items),
    "lookup": lambda *what: {},
    "mergeOverwrite": lambda *tables: functools.reduce(merged, tables),
    "max": max, "min": min,
    "mulf": lambda a, b: a * b,
    "regexFind": lambda pattern, text: match[0] if (match := re.search(pattern, text)) else "",
    "sub": lambda a, b: a - b,
    "trimPrefix": lambda prefix, text: text.removeprefix(prefix),
    "trimSuffix": lambda suffix, text: text.removesuffix(suffix),
    "printf": lambda pattern, *values: pattern % values,
    "set": lambda table, key, value: table.update({key: value}),
    "ternary": lambda yes, no, condition: yes if condition else no,
    "eq": lambda a, b: a == b,
    "ne": lambda a, b: a != b,
    "and": lambda a, b: a and b,
    "or": lambda *values: next(filter(None, values), values[-1]),
    "not": lambda a: not a,
    "contains": lambda part, text: part in text,
    "fail": fail,
    "kindIs": lambda kind, value: kind_of(value) == kind,
    "nindent": lambda n, text: "\n" + "\n".join(" " * n + line for line in text.splitlines()),
    "quote": lambda value: json.dumps(go_text(value)),
    "toJson": json_text,
    "toYaml": lambda value: yaml.dump(value, Dumper=yaml.CSafeDumper).rstrip("\n"),
}


class Renderer:
    def __init__(self, values, release):
        self.root = {"Values": {**values, "AsMap": values}, "Release": {"Name": release, "Namespace": "default", "IsUpgrade": False},
                     "Chart": {"AppVersion": load((CHART / "Chart.yaml").read_text())["appVersion"]}}
        self.defined = {}

    def atom(self, text, scope):
        if text.startswith('"'):
            return json.loads(text)
        if text.isdigit():
            return int(text)
        if text in ("true", "false", "dict", "list"):
            return {"true": True, "false": False, "dict": {}, "list": []}[text]
        assert text[0] in ".$", f"not understood: {text}"
        name, *steps = text.rstrip(".").split(".")
        found = scope[name or "."]
        for step in steps:
            found = found.get(step)
        return found

    def call(self, name, arguments):
        if name == "include":
            return self.render(self.defined[arguments[0]], {".": arguments[1], "$": arguments[1]}).strip()
        assert name in FUNCTIONS, f"not understood: {name}"
        return FUNCTIONS[name](*arguments)

    def pipeline(self, words, scope):
        """Up to a closing parenthesis or the end: a call or a value, handed on as the last argument from | to |."""
        result, first = None, True
        while True:
            function, arguments = None, []
            while words and words[0] not in ("|", ")"):
                word = words.pop(0)
                if word == "(":
                    arguments.append(self.pipeline(words, scope))
                elif function is None and not arguments and re.match("[a-zA-Z]", word):
                    function = word
                else:
                    arguments.append(self.atom(word, scope))
            if not first:
                arguments.append(result)
            assert function or len(arguments) == 1, f"not understood: {arguments}"
            result, first = self.call(function, arguments) if function else arguments[0], False
            if not words or words.pop(0) == ")":
                return result

    def value(self, text, scope):
        return self.pipeline(WORD.findall(text), scope)

    def render(self, nodes, scope):
        out = []
        for node in nodes:
            if node[0] == "text":
                out.append(node[1])
            elif node[0] == "value" and (declared := re.fullmatch(r"(\$\w+) :?= (.*)", node[1], re.S)):
                scope[declared[1]] = self.value(declared[2], scope)
            elif node[0] == "value":
                out.append(go_text(self.value(node[1], scope)))
            elif node[0] == "define":
                self.defined[json.loads(node[1])] = node[2]
            elif node[0] == "if":
                out.append(self.render(node[2] if self.value(node[1], scope) else node[3], scope))
            elif node[0] == "with":
                value = self.value(node[1], scope)
                out.append(self.render(node[2], {**scope, ".": value}) if value else self.render(node[3], scope))
            else:
                names, source = node[1].split(":=")
                found = self.value(source.strip(), scope) or []
                for key, item in sorted(found.items()) if isinstance(found, dict) else enumerate(found):
                    bound = zip(reversed(names.replace(",", " ").split()), (item, key))
                    out.append(self.render(node[2], {**scope, ".": item, **dict(bound)}))
                if not found:
                    out.append(self.render(node[3], scope))
        return "".join(out)


@functools.cache
def templates():
    result = []
    for template in sorted((CHART / "templates").glob("[_a-z]*")):  # _*.tpl first: they define
        nodes, ended = parse(tokens(template.read_text()))
        assert ended is None, f"{template.name}: {ended} without a beginning"
        result.append(nodes)
    return result


def chart(values=None, release="elections"):
    """The chart's objects with these values over its own."""
    renderer = Renderer(merged(load((CHART / "values.yaml").read_text()), values or {}), release)
    return [o for nodes in templates() for o in load_all(renderer.render(nodes, {".": renderer.root})) if o]


# --- kustomize: resources, and strategic merge patches of lists that are keyed by name ---

def patched(base, patch):
    if isinstance(base, dict) and isinstance(patch, dict):
        result = dict(base)
        for key, value in patch.items():
            if value is None:
                result.pop(key, None)
            else:
                result[key] = patched(result.get(key), value)
        return result
    if isinstance(base, list) and isinstance(patch, list) and all(isinstance(i, dict) and "name" in i for i in base + patch):
        by_name = {item["name"]: item for item in base}
        for item in patch:
            if item.get("$patch") == "delete":
                del by_name[item["name"]]
                continue
            by_name[item["name"]] = patched(by_name.get(item["name"]), item)
        return list(by_name.values())
    if isinstance(patch, dict):
        return {k: v for k, v in patch.items() if v is not None}
    return patch


def kustomized(directory):
    spec = load((directory / "kustomization.yaml").read_text())
    unknown = set(spec) - {"apiVersion", "kind", "resources", "patches", "images"}
    assert spec["kind"] == "Kustomization" and not unknown, unknown
    objects = []
    for name in spec.get("resources", []):
        path = (directory / name).resolve()
        objects += kustomized(path) if path.is_dir() else load_all(path.read_text())
    for patch in spec.get("patches", []):
        change = load((directory / patch["path"]).read_text())
        found = [i for i, o in enumerate(objects) if (o["kind"], o["metadata"]["name"]) == (change["kind"], change["metadata"]["name"])]
        assert len(found) == 1, f"{patch['path']} meets {len(found)} objects"
        objects[found[0]] = patched(objects[found[0]], change)
    for image in spec.get("images", []):
        for container in (c for o in objects for c in containers(o)):
            if container["image"] == image["name"]:
                container["image"] += ":" + image["newTag"]
    return objects


def containers(obj):
    """With the sidecars, which are init containers that go on running."""
    pod = obj.get("spec", {}).get("template", {}).get("spec", {})
    return pod.get("initContainers", []) + pod.get("containers", [])


# --- the Kubernetes guide ---

def guide_files():
    """Maps file names to the guide's code blocks whose first line is `# NAME`."""
    blocks = re.findall(r"^```\w+\n(# ([^\n]+)\n.*?)^```$", (DEPLOY.parent / "docs/guides/kubernetes.md").read_text(), re.M | re.S)
    return {name: text for text, name in blocks}


def guide_objects(name):
    return load_all(guide_files()[name])


def leadership_check():
    """The shell line under "Checking leadership" in the sidecar's guide."""
    return re.search(r"## Checking leadership.*?```sh\n(.*?)```", (DEPLOY.parent / "docs/guides/sidecar.md").read_text(), re.S)[1]


def write_kustomization(directory, routing=False):
    """Lays out the guide's sidecar example beside a copy of deploy/, and returns the directory for `kubectl kustomize`."""
    files = guide_files()
    shutil.copytree(DEPLOY / "kustomize", directory / "deploy/kustomize")
    if routing:
        files["kustomization.yaml"] = files["kustomization.yaml"].replace("resources:\n", "resources:\n  - leader-service.yaml\n")
        files["kustomization.yaml"] += files["kustomization.yaml, continued"]
    (directory / "app").mkdir()
    for name in ("kustomization.yaml", "my-app.yaml", "leader-service.yaml"):
        (directory / "app" / name).write_text(files[name])
    return directory / "app"
