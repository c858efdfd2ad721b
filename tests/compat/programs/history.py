"""Producers with transactions, and readers of what is committed, which tell everything they do and see; see README.md.

By confluent-kafka (librdkafka, C), whose transactions are those of before KIP-890. The same as History.java."""
import random, sys, threading, time
import security
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

TOPIC, PARTITIONS, WRITERS, READERS, PATIENCE = "history-librdkafka", 6, 16, 2, 120
COMMON = {"bootstrap.servers": sys.argv[1], "broker.address.family": "v4", "log_level": 0, "reconnect.backoff.max.ms": 500,
          **security.librdkafka()}
IS_ENDLESS = sys.argv[2] == "endless"
begun, failed, restarted, is_told_to_end, is_over = [], [], [], threading.Event(), threading.Event()
telling = threading.Lock()


def tell(event):
    """Before what is asked is sent, or after the answer has come."""
    with telling:
        print(event, flush=True)


def persist(ask):
    """Nobody knows what became of it until it has gone through."""
    while True:
        try:
            return ask()
        except KafkaException as e:
            if not e.args[0].retriable():
                raise


class Writer(threading.Thread):
    def __init__(self, number):
        super().__init__()
        self.number, self.random, self.next = number, random.Random(number), 0
        self.start()

    def open(self):
        self.producer = Producer({**COMMON, "transactional.id": f"librdkafka-{self.number}", "linger.ms": 0})
        persist(self.producer.init_transactions)

    def run(self):
        self.open()
        for nth in range(TRANSACTIONS):
            if IS_ENDLESS and is_told_to_end.wait(0.2):
                break
            begun.append(nth)
            try:
                self.transact(self.number << 20 | nth)
            except KafkaException as e:  # it could not even abort, as where the coordinator has never heard of the transaction
                restarted.append(e.args[0].name())
                self.open()
        self.producer.flush()

    def transact(self, transaction):
        self.producer.begin_transaction()
        try:
            for _ in range(self.random.randint(1, 4)):
                self.write(transaction)
            if self.random.random() < 0.75:
                return self.end(transaction, "commit", self.producer.commit_transaction)
            if IS_ENDLESS:  # or librdkafka may abort what no coordinator has heard of, which is fatal with Kafka too
                self.producer.flush()
        except KafkaException as e:
            if not e.args[0].txn_requires_abort():
                raise
            failed.append(e)
        self.end(transaction, "abort", self.producer.abort_transaction)

    def write(self, transaction):
        value, partition = self.number << 32 | self.next, self.random.randrange(PARTITIONS)
        self.next += 1
        tell(f"write {value} {partition} {self.number} {transaction}")
        self.producer.produce(TOPIC, value=str(value), partition=partition,
                              on_delivery=lambda e, m: e or tell(f"written {value} {m.offset()}"))

    def end(self, transaction, decision, ask):
        tell(f"end {transaction} {decision}")
        persist(ask)
        tell(f"ended {transaction} {decision}")


def consumer(isolation="read_committed"):
    c = Consumer({**COMMON, "group.id": "unused", "enable.auto.commit": False, "isolation.level": isolation,
                  "enable.partition.eof": True, "auto.offset.reset": "error", "fetch.wait.max.ms": 100})
    c.assign([TopicPartition(TOPIC, p, 0) for p in range(PARTITIONS)])
    return c


def poll(c, who):
    """Tells what has come, and returns which partitions have come to an end, and where."""
    ends, records = {}, {}
    for m in c.consume(500, timeout=0.1):
        if not m.error():
            records.setdefault(m.partition(), []).append(f" {m.offset()}:{m.value().decode()}")
        elif m.error().code() == KafkaError._PARTITION_EOF:
            ends[m.partition()] = m.offset()
    for partition, rows in records.items():
        tell(f"{who} {partition}{''.join(rows)}")
    return ends


def read(number):
    c = consumer()
    while not is_over.is_set():
        poll(c, f"read {number}")
    # When a broker fails, librdkafka's own threads may deadlock (rd_kafka_toppar_forget_leader). Closing then never ends.
    closing = threading.Thread(target=c.close, daemon=True)
    closing.start()
    closing.join(30)
    if closing.is_alive():
        tell(f"reader {number} hangs inside librdkafka; ")


def end_of(c, partition, patience):
    """The node may be killed meanwhile, and librdkafka does not ask this again by itself."""
    while True:
        try:
            return c.get_watermark_offsets(TopicPartition(TOPIC, partition), timeout=PATIENCE)[1]
        except KafkaException:
            if time.time() > patience:
                raise
            time.sleep(0.1)


def drain():
    """Tells all that is committed; no transaction is open any more, so that there is nothing behind it."""
    c, patience = consumer(), time.time() + PATIENCE
    # The markers of the last commit may be on their way, and the last stable offset is then before its records.
    uncommitted = consumer("read_uncommitted")
    left = {p: end_of(uncommitted, p, patience) for p in range(PARTITIONS)}
    uncommitted.close()
    while left:
        for partition, offset in poll(c, "drained").items():
            if offset >= left.get(partition, 0):
                left.pop(partition, None)
        if time.time() > patience:
            sys.exit(f"a transaction hangs in one of {left}")
    c.close()


TRANSACTIONS = 1 << 20 if IS_ENDLESS else int(sys.argv[2]) // WRITERS
admin = AdminClient(COMMON)
admin.create_topics([NewTopic(TOPIC, PARTITIONS, -1)])[TOPIC].result()
tell("ready")
readers = [threading.Thread(target=read, args=(number,)) for number in range(READERS)]
for reader in readers:
    reader.start()
writers = [Writer(number) for number in range(4 if IS_ENDLESS else WRITERS)]
if IS_ENDLESS:
    sys.stdin.read()
    is_told_to_end.set()
for writer in writers:
    writer.join()
is_over.set()
for reader in readers:
    reader.join()
drain()
tell(f"{len(begun)} transactions, {len(failed)} failed, {len(restarted)} restarts" + "".join(f" {name}" for name in set(restarted)))
