"""Starts the applications that stdin names, and prints what they see; see ../README.md."""

import logging
import os
import sys
import threading
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass


@dataclass
class Application:
    name: str
    topic: str
    pause_s: float
    bootstrap: str
    kind_of: Callable[[Exception], str]

    def tell(self, text: str) -> None:
        # A single write keeps the lines of different threads apart.
        os.write(1, f"{self.name} {' '.join(text.split())[:400]}\n".encode())

    def progress(self, partitions: Iterable[int]) -> None:
        for partition in set(partitions):
            self.tell(f"progress {partition}")

    def report(self, error: Exception) -> None:
        self.tell(f"error {self.kind_of(error)}: {error}")

    def supervise(self, role: "Role") -> None:
        while True:
            try:
                role(self)
            except Exception as error:  # noqa: BLE001
                self.report(error)
            time.sleep(1)


Role = Callable[[Application], None]


def class_name(error: Exception) -> str:
    return type(error).__name__


def main(producer: Role, consumer: Role, copier: Role, kind_of: Callable[[Exception], str] = class_name) -> None:
    roles = {"producer": producer, "consumer": consumer, "copier": copier}
    logging.basicConfig(format="%(asctime)s %(levelname)s %(name)s %(message)s")
    print("ready", flush=True)
    for line in sys.stdin:
        name, role, topic, pause_ms, bootstrap = line.split()
        application = Application(name, topic, int(pause_ms) / 1000, bootstrap, kind_of)
        threading.Thread(target=application.supervise, args=(roles[role],)).start()
    os._exit(0)
