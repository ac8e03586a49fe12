"""The public interface of a built tree, from its manifest and the compiler's symbol graphs."""

import json
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from releases.declarations import normalized

# No products, but the guides import them.
SHARED_MODULES = ["KraftEngine", "KraftRouting", "RaftCore"]
# The compiler adds these conformances by itself.
IMPLICIT = {"Copyable", "Escapable", "BitwiseCopyable", "SendableMetatype"}
TYPE_KINDS = {"struct", "class", "enum", "protocol"}
MEMBERSHIPS = {"memberOf", "requirementOf", "optionalRequirementOf"}


@dataclass
class Symbol:
    module: str
    path: list[str]
    kind: str
    declaration: str
    condition: str
    """The constraints of its extension, which the declaration may omit."""
    is_inherited: bool
    is_requirement: bool = False
    is_restated: bool = False
    protocols: set[str] = field(default_factory=set)

    @property
    def name(self) -> str:
        return ".".join(self.path)

    @property
    def owner(self) -> str:
        return ".".join(self.path[:-1])


def run(*command: str | Path) -> str:
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    if result.returncode != 0:
        sys.exit(f"release-symbols: {command[0]} failed:\n{result.stderr}")
    return result.stdout


def parse(symbol: Any, module: str) -> Symbol:
    fragments = symbol["declarationFragments"]
    text = "".join(part["spelling"] for part in fragments if part["kind"] != "internalParam")
    constraints = symbol.get("swiftExtension", {}).get("constraints", [])
    return Symbol(
        module=module,
        path=symbol["pathComponents"],
        kind=symbol["kind"]["identifier"].removeprefix("swift."),
        declaration=normalized(text),
        condition=", ".join(sorted(f"{each['lhs']}: {each['rhs']}" for each in constraints)),
        is_inherited="::SYNTHESIZED::" in symbol["identifier"]["precise"],
    )


def not_public(graphs: list[Any]) -> set[str]:
    """The identifiers of the symbols that users can't use, or that belong to such a symbol."""
    found: set[str] = set()
    links: list[tuple[str, str]] = []
    for graph in graphs:
        for symbol in graph["symbols"]:
            identifier = symbol["identifier"]["precise"]
            is_underscored = symbol["pathComponents"][-1].startswith("_")
            if is_underscored or symbol["accessLevel"] not in {"public", "open"}:
                found.add(identifier)
            links += [(identifier, part) for part in identifier.split("::SYNTHESIZED::")]
        memberships = [each for each in graph["relationships"] if each["kind"] in MEMBERSHIPS]
        links += [(each["source"], each["target"]) for each in memberships]
    while more := {member for member, owner in links if owner in found} - found:
        found |= more
    return found


class Interface:
    def __init__(self, tree: Path, build: Path) -> None:
        self.flags = run(Path(__file__).parent.parent / "module-flags", build).splitlines()
        # With a scratch folder of its own, SwiftPM doesn't wait for the lock of the build.
        with tempfile.TemporaryDirectory() as folder:
            dump = ["swift", "package", "--scratch-path", folder, "--package-path", str(tree)]
            self.manifest = json.loads(run(*dump, "dump-package"))
        products = self.manifest["products"]
        self.libraries: dict[str, set[str]] = {
            each["name"]: self.needed(each["targets"])
            for each in products
            if "library" in each["type"]
        }
        self.by_identifier: dict[str, Symbol] = {}
        self.modules: set[str] = set().union(*self.libraries.values())
        self.load()
        self.symbols = list(self.by_identifier.values())
        types = {symbol.name for symbol in self.symbols if symbol.kind in TYPE_KINDS}
        self.aliases: dict[str, str] = {}
        for symbol in self.symbols:
            target = symbol.declaration.partition(" = ")[2]
            if symbol.kind == "typealias" and target in types and symbol.name not in types:
                self.aliases[symbol.name] = target
        self.alias = re.compile(r"(?<![\w.])(" + "|".join(map(re.escape, self.aliases)) + r")\b")

    @staticmethod
    def folder(target: dict[str, str]) -> str:
        return target.get("path") or f"Sources/{target['name']}"

    def needed(self, names: Iterable[str]) -> set[str]:
        """These modules, and all in Sources that they depend on."""
        found: set[str] = set()
        for target in self.manifest["targets"]:
            if target["name"] in names and self.folder(target).startswith("Sources/"):
                below = [next(iter(each.values()))[0] for each in target["dependencies"]]
                found |= {target["name"]} | self.needed(below)
        return found

    def load(self) -> None:
        triple = json.loads(run("swiftc", "-print-target-info"))["target"]["triple"]
        with tempfile.TemporaryDirectory() as folder:
            for module in sorted(self.modules):
                extract = ["swift-symbolgraph-extract", "-module-name", module, "-target", triple]
                # At the public level, the graph lacks what is hidden from the API reference.
                extract += ["-minimum-access-level", "internal"]
                run(*extract, *self.flags, "-output-dir", folder)
            graphs = [json.loads(path.read_text()) for path in sorted(Path(folder).iterdir())]
        ours = {each["identifier"]["precise"] for graph in graphs for each in graph["symbols"]}
        unseen = not_public(graphs)
        for graph in graphs:
            for symbol in graph["symbols"]:
                identifier = symbol["identifier"]["precise"]
                # What comes from the standard library's protocols isn't ours to keep.
                if identifier.partition("::")[0] in ours and identifier not in unseen:
                    self.by_identifier[identifier] = parse(symbol, graph["module"]["name"])
        for relation in (each for graph in graphs for each in graph["relationships"]):
            source = self.by_identifier.get(relation["source"])
            if source and relation["kind"] == "requirementOf":
                source.is_requirement = True
            elif source and relation["kind"] == "overrides":
                source.is_restated = True
            elif source and relation["kind"] == "conformsTo" and relation["target"] not in unseen:
                target = self.by_identifier.get(relation["target"])
                name = target.name if target else relation["targetFallback"].partition(".")[2]
                if not name.startswith("_"):
                    source.protocols |= {name} - IMPLICIT

    def visible(self, imports: set[tuple[str, str]]) -> set[tuple[str, str]]:
        """The pairs of a module and a top-level name in which importing the one gives the other."""
        modules = {module for module, _ in imports} & self.modules
        with tempfile.TemporaryDirectory() as folder:
            files = [Path(folder) / f"{module}.swift" for module in sorted(modules)]
            for file in files:
                names = sorted(name for module, name in imports if module == file.stem)
                uses = "".join(f"private func use{n}() {{ _ = {n}.self }}\n" for n in names)
                file.write_text(f"import {file.stem}\n{uses}")
            quick = ["-wmo", "-diagnostic-style=llvm", "-Xfrontend", "-disable-typo-correction"]
            command = ["swiftc", "-typecheck", "-module-name", "Probe", *quick, *self.flags]
            command += map(str, files)
            errors = subprocess.run(command, capture_output=True, text=True, check=False).stderr
        if re.search(r"(?m)^(\S+swift:1:\d+|<unknown>:0): error|^error: |^Stack dump", errors):
            sys.exit(f"release-symbols: the modules can't be imported:\n{errors[:4000]}")
        # Other errors say that the name was found: a generic type without arguments, for example.
        missing = re.findall(r"(\w+)\.swift:[\d:]+ error: cannot find '(\w+)' in scope", errors)
        return {each for each in imports if each[0] in modules} - set(missing)

    def products(self) -> list[str]:
        products = self.manifest["products"]
        lines = [f"product {each['name']}: {next(iter(each['type']))}" for each in products]
        for product, modules in self.libraries.items():
            offered = modules & {product, *SHARED_MODULES}
            lines += [f"product {product}: module {module}" for module in offered]
        return lines

    def declarations(self, symbols: list[Symbol]) -> list[str]:
        members: dict[str, list[Symbol]] = {}
        for symbol in symbols:
            members.setdefault(symbol.owner, []).append(symbol)
        lines: list[str] = []
        for symbol in symbols:
            if symbol.kind in TYPE_KINDS:
                lines += self.type_lines(symbol, members)
            elif symbol.kind == "enum.case":
                lines.append(f"case {symbol.owner}: {symbol.declaration}")
            elif symbol.kind != "associatedtype":
                lines.append(f"member {symbol.owner or '-'}: {symbol.declaration}")
        return lines

    def type_lines(self, symbol: Symbol, members: dict[str, list[Symbol]]) -> list[str]:
        generics = re.search(r"<.*", symbol.declaration) if symbol.kind != "protocol" else None
        lines = [f"type {symbol.name}: {symbol.kind}{generics[0] if generics else ''}"]
        lines += [f"conforms {symbol.name}: {protocol}" for protocol in symbol.protocols]
        if symbol.kind == "enum" and "@nonexhaustive" not in symbol.declaration:
            cases = [each for each in members.get(symbol.name, []) if each.kind == "enum.case"]
            names = sorted(each.path[-1].partition("(")[0] for each in cases)
            lines.append(f"exhaustive {symbol.name}: {' '.join(names)}".rstrip())
        if symbol.kind == "protocol":
            owners = [symbol.name, *symbol.protocols]
            own = [each for owner in owners for each in members.get(owner, [])]
            defaults = {e.declaration for e in own if not e.is_requirement and not e.condition}
            for each in own:
                if each.is_requirement and not each.is_restated:
                    has_default = each.declaration in defaults or " = " in each.declaration
                    kind = "optional" if has_default else "required"
                    lines.append(f"{kind} {symbol.name}: {each.declaration}")
        return lines

    def public_lines(self) -> list[str]:
        """The products, and all public declarations of the modules that they bring along."""
        ours = {each.name for each in self.symbols if each.kind in TYPE_KINDS | {"typealias"}}
        # What one of our types inherits follows from its conformances. Those of standard types,
        # such as that of `Int64` to `BinaryCodable`, have no lines.
        symbols = [s for s in self.symbols if not (s.is_inherited and s.path[0] in ours)]
        lines = sorted(self.declarations(symbols), key=lambda line: (line.split(" ")[1], line))
        return list(dict.fromkeys(sorted(self.products()) + lines))

    def import_lines(self) -> list[str]:
        names = {each.name.partition("(")[0] for each in self.symbols if not each.owner}
        modules = {*self.libraries, *SHARED_MODULES}
        imports = {(module, name) for module in modules for name in names if name.isidentifier()}
        return [f"import {module}: {name}" for module, name in sorted(self.visible(imports))]

    def resolved(self, line: str) -> str:
        """The line with today's names of types. A type that was renamed has left an alias."""
        # Twice, because a renamed type may contain another one.
        for _ in range(2 if self.aliases else 0):
            line = self.alias.sub(lambda name: self.aliases[name[0]], line)
        return line
