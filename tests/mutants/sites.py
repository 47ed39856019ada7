"""Finds the places in a Rust file where a mutant can be planted, and the edits that plant it."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import tree_sitter  # type: ignore[import-not-found]
import tree_sitter_rust  # type: ignore[import-not-found]

type Node = Any

PARSER = tree_sitter.Parser(tree_sitter.Language(tree_sitter_rust.language()))
COMPARISONS = {"<": "lt", "<=": "le", ">": "gt", ">=": "ge"}
PREDICATE_METHODS = {"filter", "find", "rfind", "position", "retain", "take_while", "is_some_and", "is_none_or"}
STATEMENTS = {"call_expression", "assignment_expression", "compound_assignment_expr"}
JUMPS = {"return_expression", "continue_expression", "break_expression"}
# A switch cannot run in constants or patterns.
CONSTANT = {"const_item", "static_item", "const_block", "enum_item", "attribute_item", "array_type", "type_arguments"}
# Test code, assertions and the simulator's planted bugs are not the product's behavior.
TEST_ATTRIBUTE = re.compile(r'cfg\((test|feature = "bugs")\)')
# Skipping these calls only removes an assertion or a log message, or changes a capacity.
IGNORED_CALL = re.compile(r"\b(check|log|shrink\w*|reserve\w*|prefetch\w*|drop)$")


@dataclass(frozen=True)
class Site:
    """One mutant. In the texts, `@` stands for the switch module and `#` for the mutant's number."""

    kind: str
    line: int
    code: str
    start: int
    end: int
    before: str
    after: str
    # The range and the replacement of an operator between `start` and `end`.
    operator: tuple[int, int, str] | None = None


def text(node: Node) -> str:
    return " ".join(node.text.decode().split())


def wrap(kind: str, node: Node, before: str, after: str = ")", operator: tuple[int, int, str] | None = None) -> Site:
    return Site(kind, node.start_point[0] + 1, text(node), node.start_byte, node.end_byte, before, after, operator)


def force(kind: str, node: Node, value: bool) -> Site:
    return wrap(kind, node, f"@::force(#, {str(value).lower()}, ")


def condition_sites(condition: Node) -> Iterator[Site]:
    if condition.type in ("let_condition", "let_chain"):
        yield wrap("false", condition, "", " && !@::on(#)")
    else:
        yield force("false", condition, False)
        yield force("true", condition, True)


def statement_sites(statement: Node) -> Iterator[Site]:
    expression = statement.named_children[0]
    if expression.type in JUMPS:
        # Only an `if` without `else` may fall through. A lone jump is the same mutant as a false condition.
        block = statement.parent
        falls_through = block.parent.type == "if_expression" and not block.parent.child_by_field_name("alternative")
        if not falls_through or sum("comment" not in child.type for child in block.named_children) == 1:
            return
        kind = "exit"
    elif expression.type == "try_expression":
        kind = "exit"
    elif expression.type in STATEMENTS:
        function = expression.child_by_field_name("function")
        if function and IGNORED_CALL.search(text(function)):
            return
        kind = "statement"
    else:
        return
    yield wrap(kind, statement, "if !@::on(#) { ", " }")


def binary_sites(node: Node) -> Iterator[Site]:
    left, operator, right = (node.child_by_field_name(name) for name in ("left", "operator", "right"))
    if operator.type in ("&&", "||"):
        for operand in (left, right):
            inner = operand.child_by_field_name("operator")
            if not inner or inner.type != operator.type:
                yield force("operand", operand, operator.type == "&&")
    elif operator.type in COMPARISONS:
        comma = (operator.start_byte, operator.end_byte, "), &(")
        yield wrap("boundary", node, f"@::{COMPARISONS[operator.type]}(#, &(", "))", comma)
    elif operator.type in ("+", "-") and right.type == "integer_literal" and text(right).isdecimal():
        site = wrap("off-by-one", right, f"(if @::on(#) {{ {int(text(right)) - 1} }} else {{ ", " })")
        yield Site(**{**vars(site), "code": text(node)})


def call_sites(call: Node) -> Iterator[Site]:
    function, arguments = call.child_by_field_name("function"), call.child_by_field_name("arguments")
    if function.type != "field_expression" or arguments.named_child_count != 1:
        return
    method, argument = text(function.child_by_field_name("field")), arguments.named_children[0]
    if method in ("min", "max", "any", "all"):
        dot = next(child for child in function.children if child.type == ".")
        yield wrap("swap", call, f"@::{method}(#, ", "", (dot.start_byte, arguments.start_byte + 1, ", "))
    elif method in PREDICATE_METHODS and argument.type == "closure_expression":
        yield force("predicate", argument.child_by_field_name("body"), True)


def node_sites(node: Node) -> Iterator[Site]:
    match node.type:
        case "if_expression" | "match_pattern" if condition := node.child_by_field_name("condition"):
            yield from condition_sites(condition)
        case "let_chain":
            for operand in node.named_children:
                if operand.type != "let_condition" and "comment" not in operand.type:
                    yield force("operand", operand, True)
        case "expression_statement":
            yield from statement_sites(node)
        case "binary_expression":
            yield from binary_sites(node)
        case "call_expression":
            yield from call_sites(node)
        case "unary_expression" if node.children[0].type == "!":
            yield wrap("negation", node, "@::flip(#, ")
        case "boolean_literal":
            yield wrap("literal", node, "@::flip(#, ")


def is_excluded(node: Node) -> bool:
    if node.type in CONSTANT or node.type in ("macro_invocation", "macro_definition"):
        return True
    if node.type == "function_item":
        is_const = any(child.type == "function_modifiers" and "const" in text(child) for child in node.children)
        is_check = text(node.child_by_field_name("name")) == "check"
        only_asserts = is_check and not node.child_by_field_name("return_type")
        if is_const or only_asserts:
            return True
    previous = node.prev_named_sibling
    while previous and previous.type == "attribute_item":
        if TEST_ATTRIBUTE.search(text(previous)):
            return True
        previous = previous.prev_named_sibling
    return False


def walk(node: Node) -> Iterator[Site]:
    if is_excluded(node):
        return
    yield from node_sites(node)
    if node.type == "match_pattern":
        children = node.children_by_field_name("condition")
    else:
        children = [child for child in node.named_children if child != node.child_by_field_name("pattern")]
    for child in children:
        yield from walk(child)


def find(source: bytes) -> list[Site]:
    """Returns the sites of a file. A site comes before the sites that it encloses."""
    tree = PARSER.parse(source)
    return [site for site in walk(tree.root_node) if "bugs::" not in site.code]


def apply(source: bytes, sites: dict[int, Site], switch: str) -> bytes:
    """Returns the file with the numbered sites planted. Every line keeps its number."""
    edits: list[tuple[int, tuple[int, int, int], int, str, int]] = []
    for number, site in sites.items():
        # At one offset, inner sites close first and outer sites open first.
        edits.append((site.end, (0, -site.start, -number), site.end, site.after, number))
        edits.append((site.start, (2, -site.end, number), site.start, site.before, number))
        if site.operator:
            start, end, replacement = site.operator
            edits.append((start, (1, 0, 0), end, replacement + "\n" * source.count(b"\n", start, end), number))
    planted, position = bytearray(), 0
    for start, _, end, replacement, number in sorted(edits):
        planted += source[position:start] + replacement.replace("@", switch).replace("#", str(number)).encode()
        position = end
    return bytes(planted + source[position:])
