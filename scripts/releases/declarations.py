"""Swift declarations as text, without what makes no difference to a caller."""

import re


def normalized(text: str) -> str:
    text = re.sub(r"\s+", " ", text).replace(" :", ":")
    text = re.sub(r"@discardableResult |\b(final|nonisolated|convenience|indirect) ", "", text)
    if re.match(r"(static )?let ", text):
        return text.replace("let ", "var ", 1) + " { get }"
    if re.match(r"(static )?var ", text) and not text.endswith("}"):
        return text + " { get set }"
    return text


def split(declaration: str) -> tuple[str, list[str], str]:
    """What stands before the parameters, the parameters, and what stands behind them."""
    start = re.search(r"\b(func \S+? ?|init\??|subscript)(<[^(]*>)?\(", declaration)
    if not start:
        return declaration, [], ""
    parameters = [""]
    depth = 0
    # Strings and operators may contain brackets and commas.
    tokens = re.compile(r'"(?:\\.|[^"\\])*"|->|\.\.<| [<>]+ |.')
    for token in tokens.finditer(declaration, start.end()):
        depth += (token[0] in ("(", "[", "{", "<")) - (token[0] in (")", "]", "}", ">"))
        if depth < 0:
            found = [parameter.strip() for parameter in parameters if parameter]
            return declaration[: start.end()], found, declaration[token.start() :]
        if token[0] == "," and depth == 0:
            parameters.append("")
        else:
            parameters[-1] += token[0]
    raise ValueError(f"the parameters don't end: {declaration}")


def accepts(today: str, released: str) -> bool:
    """Whether all that could be done with the released member can be done with today's."""
    if released in (today, today.replace("{ get set }", "{ get }")):
        return True
    head, parameters, tail = split(today)
    released_head, wanted, released_tail = split(released)
    if (head, tail) != (released_head, released_tail):
        return False
    for parameter in parameters:
        if wanted and wanted[0] in (parameter, parameter.partition(" = ")[0]):
            wanted = wanted[1:]
        elif " = " not in parameter:
            return False
    return not wanted
