#!/usr/bin/env python3
"""A preprocessor for mdBook: replaces links to files outside of the book by their paths in the repository.

The HTML of the book does not contain these files. Test: python3 -m doctest scripts/book-links.py
"""

import json
import posixpath
import re
import sys


def unlink(text):
    """
    >>> unlink("[details](../api.md#indexes), [Totals](totals.md)")
    'details (`docs/api.md#indexes` in the repository), [Totals](totals.md)'
    """

    def path(link):
        return f"{link[1]} (`{posixpath.normpath('docs/book/' + link[2])}` in the repository)"

    return re.sub(r"\[([^\[\]]+)\]\((\.\./[^)\s]+)\)", path, text)


def convert(item):
    if "Chapter" in item:
        item["Chapter"]["content"] = unlink(item["Chapter"]["content"])
    return item


# With arguments, mdBook only asks whether a renderer is supported.
if __name__ == "__main__" and len(sys.argv) == 1:
    _, book = json.load(sys.stdin, object_hook=convert)
    json.dump(book, sys.stdout)
