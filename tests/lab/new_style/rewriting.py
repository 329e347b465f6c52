"""Rewrites a lab's reference solution with typed messages, ``async`` callbacks and a generator."""

from __future__ import annotations

import ast

WRAPPER = """
class {name}(Plain):
    def __init__(self, me):
        super().__init__(me)
        self.unused = (number for number in range(9))  # the model checker must rebuild every state

    async def on_message(self, sender, message):
        fields = vars(message).copy()
        more = fields.pop("more", {{}})
        super().on_message(sender, {{"type": message.KIND, **fields, **more}})

    async def on_request(self, request):
        return super().on_request(request)
"""


class _TypedMessages(ast.NodeTransformer):
    """Replaces each dictionary with the key "type" by an instance of a new dataclass."""

    def __init__(self) -> None:
        self.classes: list[str] = []

    def visit_Dict(self, node: ast.Dict) -> ast.expr:
        fields = {getattr(key, "value", "more"): value for key, value in zip(node.keys, node.values, strict=True)}
        if "type" not in fields:
            return node
        kind = fields.pop("type").value if isinstance(fields["type"], ast.Constant) else None
        name = f"{(kind or 'question').title().replace(' ', '')}{len(self.classes)}"
        lines = [f"KIND = {kind!r}", *(f"{field}: object" for field in fields)]
        self.classes.append(f"@dataclass(frozen=True)\nclass {name}:\n" + "".join(f"    {line}\n" for line in lines))
        return ast.Call(ast.Name(name), list(fields.values()), [])


def in_new_style(reference: str, name: str) -> str:
    """Return the source of the class ``name``, rewritten."""
    messages = _TypedMessages()
    tree = messages.visit(ast.parse(reference.replace(f"class {name}:", "class Plain:")))
    assert messages.classes
    parts = ["from dataclasses import dataclass", *messages.classes, ast.unparse(tree), WRAPPER.format(name=name)]
    return "\n".join(parts)
