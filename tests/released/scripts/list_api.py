"""Prints Rust code that compiles only while a crate has the API that rustdoc has recorded.

Usage: list_api.py FOLDER_WITH_RUSTDOC_JSON CRATE [ITEM]...

An item is public if the crate exports it, rustdoc shows it, it is not deprecated, and its signature
has only types that a user can name: those of the crate, of the standard library, of prost and of
serde. The types in RETURNED cannot be named, but users call their methods. The output ends with the
omitted items. With ITEM, only these items of the crate are public.
"""

import json
import re
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

Json = dict[str, Any]

# For each type, the generics of an expression with that type, and the expression.
RETURNED = {
    "SpecGiven": ("", 'onebox::spec("")'),
    "SpecWhen": ("M: onebox::Method<Request: onebox::Request<Method = M>>",
                 'onebox::spec("").when(any::<M::Request>())'),
    "CanvasReader": ("", "any::<&onebox::Reader>().canvas::<crate::Wall>()"),
    "CanvasWriter": ("", "any::<&mut onebox::Tx>().canvas_mut::<crate::Wall>()"),
}
# The public paths of foreign items whose defining modules are private or unusual.
FOREIGN = {
    "Add": "std::ops::Add", "Sub": "std::ops::Sub", "FnMut": "FnMut", "FnOnce": "FnOnce", "Fn": "Fn",
    "RangeInclusive": "std::ops::RangeInclusive", "RangeBounds": "std::ops::RangeBounds",
    "Iterator": "Iterator", "IntoIterator": "IntoIterator", "FromStr": "std::str::FromStr",
    "Future": "Future", "IntoFuture": "IntoFuture", "AsyncFn": "AsyncFn", "AsyncFnOnce": "AsyncFnOnce",
    "BTreeMap": "std::collections::BTreeMap", "Deref": "std::ops::Deref", "DerefMut": "std::ops::DerefMut",
    "FromIterator": "FromIterator", "Index": "std::ops::Index",
    "Option": "Option", "Result": "Result", "Vec": "Vec", "String": "String", "Sized": "Sized",
    "Message": "prost::Message", "Serialize": "serde::Serialize",
    "Deserialize": "serde::de::DeserializeOwned", "AtomicBool": "std::sync::atomic::AtomicBool",
}
# Users implement these traits without generated code. The frozen service implements the others.
IMPLEMENTED = {"onebox::Load", "onebox::Scenario", "onebox::Workload"}
# The manual tells users to implement these methods, although they have a default.
REQUIRED = {"next_call"}
# These traits follow from private fields, or cannot be named on a stable compiler.
IGNORED_TRAITS = {"Freeze", "Unpin", "UnsafeUnpin", "UnwindSafe", "RefUnwindSafe", "StructuralPartialEq"}

crates = {file.stem: json.loads(file.read_text()) for file in sorted(Path(sys.argv[1]).glob("onebox*.json"))}
definitions = {
    (tuple(crate["paths"][id]["path"]), crate["paths"][id]["kind"]): (crate, item)
    for crate in crates.values() for id, item in crate["index"].items() if id in crate["paths"]
}
# The exported path for each defining path.
exported: dict[tuple[str, ...], str] = {}
omitted: list[str] = []
written: set[str] = set()


class Internal(Exception):
    """A signature has a type that users cannot name."""


def variant(value: Json | str) -> tuple[str, Any]:
    return (value, None) if isinstance(value, str) else next(iter(value.items()))


def angled(parts: list[str]) -> str:
    return f"<{', '.join(parts)}>" if parts else ""


def lifetimes_first(generics: list[str]) -> list[str]:
    return sorted(generics, key=lambda it: not it.startswith("'"))


class Writer:
    """Writes the signatures of one crate. `own` replaces `Self`."""

    def __init__(self, crate: Json, own: str = "") -> None:
        self.crate, self.own = crate, own

    def item(self, id: int) -> Json:
        return self.crate["index"][str(id)]

    def current(self, ids: list[int]) -> list[Json]:
        """Returns the items that are neither hidden nor deprecated."""
        return [it for id in ids if (it := self.crate["index"].get(str(id))) and not it["deprecation"]]

    def path(self, path: Json) -> str:
        defined = tuple(self.crate["paths"][str(path["id"])]["path"])
        is_standard = defined[0] in ("core", "alloc", "std")
        if defined in exported:
            name = exported[defined]
        elif defined[-1] in FOREIGN and (is_standard or defined[0].startswith(("prost", "serde"))):
            name = FOREIGN[defined[-1]]
        elif is_standard:
            name = "::".join(("std",) + defined[1:])
        else:
            raise Internal(defined[-1])
        return name if defined[-1] == "Deserialize" else name + self.arguments(path["args"])

    def arguments(self, arguments: Json | None) -> str:
        if arguments is None:
            return ""
        kind, value = variant(arguments)
        if kind == "parenthesized":
            output = f" -> {self.type(value['output'])}" if value["output"] else ""
            return f"({', '.join(map(self.type, value['inputs']))}){output}"
        parts = [it.get("lifetime") or self.type(it["type"]) for it in value["args"]]
        for constraint in value["constraints"]:
            kind, bound = variant(constraint["binding"])
            right = f" = {self.type(bound['type'])}" if kind == "equality" else f": {self.bounds(bound)}"
            parts.append(constraint["name"] + right)
        return angled(parts)

    def bounds(self, bounds: list[Json]) -> str:
        def bound(it: Json) -> str:
            if "outlives" in it:
                return it["outlives"]
            return "?" * (it["trait_bound"]["modifier"] == "maybe") + self.path(it["trait_bound"]["trait"])
        return " + ".join(bound(it) for it in bounds if "use" not in it)

    def type(self, type: Json) -> str:
        kind, value = variant(type)
        match kind:
            case "resolved_path":
                return self.path(value)
            case "generic" | "primitive":
                if value == "Self" and not self.own:
                    raise Internal("Self")
                return self.own if value == "Self" else value.replace("never", "!")
            case "borrowed_ref":
                lifetime = value["lifetime"] + " " if value["lifetime"] else ""
                inner = self.type(value["type"])
                return f"&{lifetime}{'mut ' * value['is_mutable']}" + (f"({inner})" if " + " in inner else inner)
            case "tuple":
                return f"({', '.join(map(self.type, value))}{',' * (len(value) == 1)})"
            case "slice":
                return f"[{self.type(value)}]"
            case "array":
                return f"[{self.type(value['type'])}; {value['len']}]"
            case "impl_trait":
                return f"impl {self.bounds(value)}"
            case "dyn_trait":
                parts = [self.path(it["trait"]) for it in value["traits"]]
                return "dyn " + " + ".join(parts + [value["lifetime"]] * bool(value["lifetime"]))
            case "function_pointer":
                return self.pointer(value["sig"])
            case "qualified_path":
                if value["trait"] and value["trait"]["path"]:
                    return f"<{self.type(value['self_type'])} as {self.path(value['trait'])}>::{value['name']}"
                if value["trait"] and str(value["trait"]["id"]) in self.crate["paths"]:
                    self.path(value["trait"])
                return f"{self.type(value['self_type'])}::{value['name']}"
        raise NotImplementedError(kind)

    def pointer(self, signature: Json) -> str:
        output = f" -> {self.type(signature['output'])}" if signature["output"] else ""
        return f"fn({', '.join(self.type(type) for _, type in signature['inputs'])}){output}"

    def generics(self, generics: Json) -> tuple[list[str], list[str], list[str]]:
        """Returns the declarations, the names of types and constants, and the `where` clauses."""
        declared, names = [], []
        for parameter in generics["params"]:
            name, (kind, value) = parameter["name"], variant(parameter["kind"])
            if kind == "lifetime":
                declared.append(name)
            elif kind == "const":
                declared.append(f"const {name}: {self.type(value['type'])}")
                names.append(name)
            elif not value["is_synthetic"]:
                declared.append(name + (f": {self.bounds(value['bounds'])}" if value["bounds"] else ""))
                names.append(name)
        clauses = [it["bound_predicate"] for it in generics["where_predicates"]]
        return declared, names, [f"{self.type(it['type'])}: {self.bounds(it['bounds'])}" for it in clauses]

    def check(self, generics: list[str], body: str, inputs: str = "", clauses: Sequence[str] = (), prefix: str = "") -> str:
        where = f" where {', '.join(clauses)}" if clauses else ""
        return f"const _: () = {{ {prefix}fn check{angled(lifetimes_first(generics))}({inputs}){where} {{ {body} }} }};"

    def typed(self, expression: str, type: Json | None) -> str:
        """Returns a statement that compiles only if the expression has the type."""
        type = type or {"tuple": []}
        inner = type.get("borrowed_ref", {}).get("type", type)
        name = inner.get("resolved_path", {}).get("path", "").split("::")[-1]
        if name in RETURNED:
            return f"let _ = {expression};"
        if "impl_trait" in type:
            trait = type["impl_trait"][0]["trait_bound"]["trait"]
            if trait["path"] == "Future":
                output = trait["args"]["angle_bracketed"]["constraints"][0]["binding"]["equality"]["type"]
                return self.awaited(expression, output)
            return f"fn is(_: {self.type(type)}) {{}} is({expression});"
        return f"let _: {self.type(type)} = {expression};"

    def awaited(self, future: str, output: Json | None) -> str:
        return f"let _ = async move {{ {self.typed(future + '.await', output)} }};"

    def call(self, callee: str, function: Json, outer: list[str], receiver: str = "") -> str:
        """Returns a check that calls a function with arguments of the declared types."""
        declared, names, clauses = self.generics(function["generics"])
        inputs = function["sig"]["inputs"][bool(receiver):]
        typed = ", ".join(f"a{at}: {self.type(type)}" for at, (_, type) in enumerate(inputs))
        arguments = ", ".join(f"a{at}" for at in range(len(inputs)))
        call = f"{receiver}{callee}{'::' * bool(names)}{angled(names)}({arguments})"
        body = (self.awaited if function["header"]["is_async"] else self.typed)(call, function["sig"]["output"])
        if function["header"]["is_const"]:
            # A constant function cannot run a destructor.
            body = body.replace("let _:", "let result:") + " std::mem::forget(result);"
        return self.check(outer + declared, body, typed, clauses, "const " * function["header"]["is_const"])

    def implementation(self, name: str, items: list[Json]) -> str:
        """Returns an implementation of a trait with these items."""
        lines = []
        for item in items:
            kind, value = variant(item["inner"])
            if kind == "assoc_const":
                lines.append(f"const {item['name']}: {self.type(value['type'])} = panic!();")
            elif kind == "function":
                declared, _, clauses = self.generics(value["generics"])
                inputs = [f"{'self' if it == 'self' else '_'}: {self.type(type)}" for it, type in value["sig"]["inputs"]]
                output = f" -> {self.type(value['sig']['output'])}" if value["sig"]["output"] else ""
                where = f" where {', '.join(clauses)}" if clauses else ""
                lines.append(f"fn {item['name']}{angled(declared)}({', '.join(inputs)}){output}{where} {{ any() }}")
            else:
                raise Internal(f"the associated type {item['name']}")
        body = "".join(f"\n    {line}" for line in lines)
        return f"const _: () = {{ struct Own<T>(T); impl<T: Send + Sync + 'static> {name} for Own<T> {{{body}\n}} }};"


def emit(check: str) -> None:
    if check not in written:
        written.add(check)
        print(check)


@contextmanager
def unless_internal(what: str) -> Iterator[None]:
    try:
        yield
    except Internal as internal:
        omitted.append(f"{what}: {internal}")


def exports(crate: Json, module: Json, prefix: str) -> Iterator[tuple[str, Json, Json]]:
    for id in module["inner"]["module"]["items"]:
        item = crate["index"][str(id)]
        if "use" in item["inner"]:
            use = item["inner"]["use"]
            assert not use["is_glob"], use
            target = crate["paths"][str(use["id"])]
            yield f"{prefix}::{use['name']}", *definitions[tuple(target["path"]), target["kind"]]
        else:
            yield f"{prefix}::{item['name']}", crate, item


def write_members(name: str, crate: Json, definition: Json, value: str = "", outer: str = "") -> None:
    """Writes the methods, constants and traits of a type. `value` replaces a missing name."""
    for block in (Writer(crate).item(id)["inner"]["impl"] for id in definition["impls"]):
        if block["blanket_impl"] or block["is_negative"] or (value and block["trait"]):
            continue
        try:
            own = "" if value else Writer(crate).type(block["for"]).replace("'_", "'own")
            writer = Writer(crate, own)
            declared, _, clauses = writer.generics(block["generics"])
        except Internal:
            continue
        declared = [outer] * bool(outer) if value else declared + ["'own"] * ("'own" in own)
        items = writer.current(block["items"])
        if block["trait"]:
            trait = block["trait"]["path"].split("::")[-1]
            if trait in IGNORED_TRAITS:
                continue
            with unless_internal(f"impl {trait} for {own}"):
                path = writer.path(block["trait"])
                bound = "for<'text> " + re.sub("&(?!')", "&'text ", path) if re.search("&(?!')", path) else path
                checks = []
                for it in items:
                    if it["inner"].get("assoc_type", {}).get("type") == {"primitive": "str"}:
                        checks.append(f"let _: *const str = any::<*const <{own} as {path}>::{it['name']}>();")
                    elif "assoc_type" in it["inner"] and it["name"] != "Err":
                        checks.append(writer.typed(f"any::<<{own} as {path}>::{it['name']}>()", it["inner"]["assoc_type"]["type"]))
                needed = f"fn needs{angled(lifetimes_first(declared) + ['X: ' + bound])}(_: &X) {{}}"
                types = [it.split(":")[0].removeprefix("const ") for it in declared if not it.startswith("'")]
                call = f"needs::{angled(types + ['_'])}(&value);"
                emit(writer.check(declared, " ".join([needed, call] + checks), f"value: {own}", clauses))
            continue
        for item in items:
            kind, inner = variant(item["inner"])
            what = f"{name}::{item['name']}"
            if kind == "assoc_const":
                with unless_internal(what):
                    emit(writer.check(declared, writer.typed(f"<{own}>::{item['name']}", inner["type"])))
            elif not value:
                with unless_internal(what):
                    emit(writer.call(f"<{own}>::{item['name']}", inner, declared))
            elif inner["sig"]["inputs"][:1] and inner["sig"]["inputs"][0][0] == "self":
                with unless_internal(what):
                    emit(writer.call(item["name"], inner, declared, value + "."))


def fields_of(writer: Writer, kind: Json | str) -> tuple[list[Json], bool]:
    """Returns the public fields of a struct or a variant, and whether it has no others."""
    shape, value = variant(kind)
    if value is None:
        return [], True
    ids = value if shape == "tuple" else value["fields"]
    is_complete = None not in ids and (shape == "tuple" or not value["has_stripped_fields"])
    return [writer.item(id) for id in ids if id is not None], is_complete


def literal(writer: Writer, own: str, name: str, fields: list[Json]) -> str:
    values = [f"{it['name']}: any::<{writer.type(it['inner']['struct_field'])}>()" for it in fields]
    return f"let _: {own} = {name} {{ {', '.join(values)} }};"


def write_item(name: str, crate: Json, item: Json) -> None:
    kind, inner = variant(item["inner"])
    writer = Writer(crate)
    is_exhaustive = "non_exhaustive" not in item["attrs"]
    emit(f"\n// {name}\nconst _: () = {{ use {name}; }};")
    if kind in ("struct", "enum", "type_alias"):
        declared, _, _ = writer.generics(inner["generics"])
        own = name + angled([it["name"] for it in inner["generics"]["params"]])
    match kind:
        case "module":
            for path, _, _ in exports(crate, item, name):
                emit(f"const _: () = {{ use {path}; }};")
        case "function":
            with unless_internal(name):
                emit(writer.call(name, inner, []))
        case "type_alias":
            with unless_internal(name):
                emit(writer.check(declared, writer.typed("value", inner["type"]), f"value: {own}"))
        case "struct":
            fields, is_complete = fields_of(writer, inner["kind"])
            for it in fields:
                with unless_internal(f"{name}::{it['name']}"):
                    body = writer.typed(f"value.{it['name']}", it["inner"]["struct_field"])
                    emit(writer.check(declared, body, f"value: {own}"))
            if is_complete and is_exhaustive:
                with unless_internal(f"a literal of {name}"):
                    emit(writer.check(declared, literal(writer, own, name, fields)))
            write_members(name, crate, inner)
        case "enum":
            variants = [writer.item(id) for id in inner["variants"]]
            for it in variants:
                path, value = f"{name}::{it['name']}", it["inner"]["variant"]
                with unless_internal(path):
                    emit(writer.check(declared, literal(writer, own, path, fields_of(writer, value["kind"])[0])))
                if value["discriminant"]:
                    emit(f"const _: () = assert!({path} as i64 == {value['discriminant']['value']});")
            if is_exhaustive:
                arms = " | ".join(f"{name}::{it['name']} {{ .. }}" for it in variants)
                emit(writer.check(declared, f"match value {{ {arms} => {{}} }}", f"value: {own}"))
            write_members(name, crate, inner)
        case "trait":
            write_trait(name, crate, inner)
        case "macro":
            pass
        case _:
            raise NotImplementedError(kind)


def write_trait(name: str, crate: Json, trait: Json) -> None:
    writer = Writer(crate, "Own")
    declared, names, _ = writer.generics(trait["generics"])
    name += angled(names)
    outer = [*declared, f"Own: {name}"]
    items = writer.current(trait["items"])
    for bound in trait["bounds"]:
        with unless_internal(f"a supertrait of {name}"):
            needs = f"fn needs<X: {writer.bounds([bound])}>() {{}} needs::<Own>();"
            emit(writer.check(outer, needs))
    for item in items:
        (kind, inner), path = variant(item["inner"]), f"<Own as {name}>::{item['name']}"
        what = f"{name}::{item['name']}"
        if kind == "function":
            with unless_internal(what):
                emit(writer.call(path, inner, outer))
        elif kind == "assoc_const":
            with unless_internal(what):
                emit(writer.check(outer, writer.typed(path, inner["type"])))
        else:
            with unless_internal(what):
                emit(writer.check(outer, f"let _ = any::<{path}>();"))
    if trait["is_dyn_compatible"]:
        emit(writer.check([], "", f"_: &dyn {name}"))

    if name in IMPLEMENTED:
        def is_required(item: Json) -> bool:
            kind, inner = variant(item["inner"])
            return item["name"] in REQUIRED or not inner[{"function": "has_body", "assoc_const": "value", "assoc_type": "type"}[kind]]
        required, writer = list(filter(is_required, items)), Writer(crate, "Self")
        with unless_internal(f"an implementation of {name}"):
            emit(writer.implementation(name, required))
        if required != items:
            with unless_internal(f"an implementation of all items of {name}"):
                emit(writer.implementation(name, items))


def main(name: str, only: list[str]) -> None:
    crate = crates[name]
    public = sorted(exports(crate, crate["index"][str(crate["root"])], name), key=lambda it: it[0])
    # The prelude repeats items of the root. The module `spec` only shares its name with a function.
    modules = [it for it in public if "module" in it[2]["inner"] and it[2]["name"] not in ("prelude", "spec") and not only]
    public += [it for path, home, item in modules for it in exports(home, item, path)]
    public = [it for it in public if not it[2]["deprecation"] and (not only or it[2]["name"] in only)]
    for path, home, item in public:
        if variant(item["inner"])[0] in ("struct", "enum", "trait", "type_alias"):
            exported[tuple(home["paths"][str(item["id"])]["path"])] = path
    print(f"// Generated by scripts/list_api.py from the API of the crate {name}. Nothing here runs.")
    print("\nfn any<T>() -> T { panic!() }")
    for path, home, item in public:
        write_item(path, home, item)
    for (path, kind), (home, item) in definitions.items():
        if name == "onebox" and kind == "struct" and path[-1] in RETURNED and path[0] == "onebox_service":
            (outer, value), writer = RETURNED[path[-1]], Writer(home)
            emit(f"\n// {path[-1]}, which has no public name")
            for it in fields_of(writer, item["inner"]["struct"]["kind"])[0]:
                reference = {"borrowed_ref": {"lifetime": None, "is_mutable": False, "type": it["inner"]["struct_field"]}}
                emit(writer.check([], writer.typed(f"&{value}.{it['name']}", reference)))
            write_members(path[-1], home, item["inner"]["struct"], value, outer)
    print("\n// Omitted, each with the part of its signature that users cannot name:")
    for line in sorted(set(omitted)) or ["nothing"]:
        print(f"// {line}")


main(sys.argv[2], sys.argv[3:])
