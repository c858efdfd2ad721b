#!/usr/bin/env python3
"""Prints a hash of each sentence in the help of Kafka's tools, for the test in tools/src/cli/help.rs.

    help_sentences.py KAFKA_LIBS_DIR > tools/src/cli/help/kafka-sentences.txt

The sentences are the string constants of every class that declares command-line options.
"""

import hashlib
import re
import sys
import zipfile
from collections.abc import Iterator
from pathlib import Path

# Bytes after the tag of each fixed-size entry in a class file's constant pool.
SIZES = {3: 4, 4: 4, 5: 8, 6: 8, 7: 2, 8: 2, 9: 4, 10: 4, 11: 4, 12: 4, 15: 3, 16: 2, 17: 4, 18: 4, 19: 2, 20: 2}
UTF8, LONG, DOUBLE, STRING = 1, 5, 6, 8


def strings(code: bytes) -> list[str]:
    """The string literals of a class file."""
    texts: dict[int, str] = {}
    literals: list[int] = []
    at, index = 10, 1
    while index < int.from_bytes(code[8:10], "big"):
        tag, operand = code[at], int.from_bytes(code[at + 1 : at + 3], "big")
        if tag == UTF8:
            texts[index] = code[at + 3 : at + 3 + operand].decode(errors="replace")
        elif tag == STRING:
            literals.append(operand)
        at += 3 + operand if tag == UTF8 else 1 + SIZES[tag]
        index += 2 if tag in (LONG, DOUBLE) else 1
    return [texts[literal] for literal in literals]


def sentences(libs: Path) -> Iterator[str]:
    """Sentences of two words or more, in lower case and without punctuation."""
    for path in libs.glob("kafka*.jar"):
        with zipfile.ZipFile(path) as jar:
            classes = (jar.read(name) for name in jar.namelist() if name.endswith(".class"))
            texts = [text for code in classes if re.search(b"joptsimple|argparse4j", code) for text in strings(code)]
        for text in texts:
            for sentence in re.split("[.:;!?](?: |$)|\n", text.lower()):
                words = re.findall("[a-z0-9]+", sentence)
                if " " in sentence.strip() and len(words) > 1:
                    yield " ".join(words)


def main() -> None:
    hashes = sorted({hashlib.sha256(text.encode()).hexdigest()[:10] for text in sentences(Path(sys.argv[1]))})
    print("# SHA-256 prefixes of the sentences in the help of Kafka's tools. Written by tests/compat/help_sentences.py.")
    for at in range(0, len(hashes), 10):
        print(" ".join(hashes[at : at + 10]))


if __name__ == "__main__":
    main()
