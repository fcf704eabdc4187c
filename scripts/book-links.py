#!/usr/bin/env python3
"""A preprocessor for mdBook: replaces links to files outside of the book by their paths in the repository.

The HTML of the book does not contain these files. Test: python3 -m doctest scripts/book-links.py
"""

import json
import posixpath
import re
import sys


def unlink(text, page):
    """
    >>> unlink("[rules](../../rules.md#reads), [Go](../programming/go.md)", "start/install.md")
    'rules (`docs/rules.md#reads` in the repository), [Go](../programming/go.md)'
    """

    def path(link):
        target = posixpath.normpath(posixpath.join("docs/book", posixpath.dirname(page), link[2]))
        return link[0] if target.startswith("docs/book/") else f"{link[1]} (`{target}` in the repository)"

    return re.sub(r"\[([^\[\]]+)\]\((\.\./[^)\s]+)\)", path, text)


def convert(item):
    if "Chapter" in item:
        item["Chapter"]["content"] = unlink(item["Chapter"]["content"], item["Chapter"]["path"])
    return item


# With arguments, mdBook only asks whether a renderer is supported.
if __name__ == "__main__" and len(sys.argv) == 1:
    _, book = json.load(sys.stdin, object_hook=convert)
    json.dump(book, sys.stdout)
