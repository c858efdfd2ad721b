// The load of `perf keyed` on librdkafka. Its input and output are described in
// perf/src/measurements/headline/keyed/clients.rs.

#include <endian.h>
#include <inttypes.h>
#include <librdkafka/rdkafka.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define SECOND INT64_C(1000000000)
enum { VALUE_SIZE = 1024, TIMEOUT_SECONDS = 60 };

struct round {
    char bootstrap[256], topic[256], linger_ms[16];
    int partitions, rate, lead, count, is_tls;
    int64_t opened, *end_to_end;
    sem_t primed;
};

// Big-endian, because the Java client reads the same topic.
struct stamp {
    uint64_t due;
    uint32_t index;
};

static void fail(const char *reason) {
    fprintf(stderr, "librdkafka: %s\n", reason);
    _exit(1);
}

static void check(rd_kafka_resp_err_t error) {
    if (error) fail(rd_kafka_err2str(error));
}

static int64_t now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec * SECOND + time.tv_nsec;
}

static void set(rd_kafka_conf_t *config, const char *key, const char *value) {
    char error[512];
    if (rd_kafka_conf_set(config, key, value, error, sizeof error)) fail(error);
}

static rd_kafka_t *new_client(const struct round *round, rd_kafka_type_t type) {
    rd_kafka_conf_t *config = rd_kafka_conf_new();
    set(config, "bootstrap.servers", round->bootstrap);
    // As in the Java client. Nagle's algorithm would decide the p99.
    set(config, "socket.nagle.disable", "true");
    if (round->is_tls) {
        set(config, "security.protocol", "SSL");
        set(config, "ssl.ca.location", "server.crt");
    }
    if (type == RD_KAFKA_PRODUCER) {
        set(config, "linger.ms", round->linger_ms);
        // As in the Java client. Without a limit the batches do not grow when a broker falls behind.
        set(config, "max.in.flight", "5");
    } else {
        set(config, "group.id", round->topic);
        set(config, "auto.offset.reset", "earliest");
        // The member of a failed round delays the next round by this much.
        set(config, "session.timeout.ms", "15000");
    }
    char error[512];
    rd_kafka_t *client = rd_kafka_new(type, config, error, sizeof error);
    if (!client) fail(error);
    return client;
}

static void *consume(void *argument) {
    struct round *round = argument;
    rd_kafka_t *consumer = new_client(round, RD_KAFKA_CONSUMER);
    rd_kafka_topic_partition_list_t *topics = rd_kafka_topic_partition_list_new(1);
    rd_kafka_topic_partition_list_add(topics, round->topic, RD_KAFKA_PARTITION_UA);
    check(rd_kafka_poll_set_consumer(consumer));
    check(rd_kafka_subscribe(consumer, topics));
    rd_kafka_topic_partition_list_destroy(topics);
    for (int missing = round->count; missing > 0;) {
        rd_kafka_message_t *record = rd_kafka_consumer_poll(consumer, TIMEOUT_SECONDS * 1000);
        if (!record) fail("records are missing");
        if (record->err && record->err != RD_KAFKA_RESP_ERR__FATAL) {
            // The library retries, as the Java client does without reporting it.
            fprintf(stderr, "librdkafka: %s\n", rd_kafka_message_errstr(record));
            rd_kafka_message_destroy(record);
            continue;
        }
        check(record->err);
        if (record->len != VALUE_SIZE) fail("a record has the wrong size");
        struct stamp stamp;
        memcpy(&stamp, record->payload, sizeof stamp);
        rd_kafka_message_destroy(record);
        int64_t due = be64toh(stamp.due);
        int32_t index = be32toh(stamp.index);
        if (due == round->opened) sem_post(&round->primed);
        if (due <= round->opened || index < 0 || index >= round->count || round->end_to_end[index]) continue;
        round->end_to_end[index] = now() - due;
        missing--;
    }
    check(rd_kafka_consumer_close(consumer));
    rd_kafka_destroy(consumer);
    return NULL;
}

static void produce(rd_kafka_topic_t *topic, int partition, int64_t due, int index) {
    char value[VALUE_SIZE] = {0};
    int key = rand();
    memcpy(value, &(struct stamp){htobe64(due), htobe32(index)}, sizeof(struct stamp));
    if (rd_kafka_produce(topic, partition, RD_KAFKA_MSG_F_COPY, value, sizeof value, &key, sizeof key, NULL)) {
        check(rd_kafka_last_error());
    }
}

static int compare(const void *left, const void *right) {
    int64_t one = *(const int64_t *)left, other = *(const int64_t *)right;
    return (one > other) - (one < other);
}

static void run(struct round *round) {
    int count = round->count, p99 = count * 0.99;
    int64_t *late = calloc(count, sizeof *late), *end_to_end = calloc(count, sizeof *end_to_end);
    round->end_to_end = end_to_end;
    round->opened = now();
    sem_init(&round->primed, 0, 0);
    pthread_t reader;
    if (!late || !end_to_end || pthread_create(&reader, NULL, consume, round)) fail("out of memory");
    rd_kafka_t *producer = new_client(round, RD_KAFKA_PRODUCER);
    rd_kafka_topic_t *topic = rd_kafka_topic_new(producer, round->topic, NULL);
    if (!topic) check(rd_kafka_last_error());
    for (int partition = 0; partition < round->partitions; partition++) produce(topic, partition, round->opened, -1);
    for (int partition = 0; partition < round->partitions; partition++) sem_wait(&round->primed);
    int64_t start = now();
    for (int index = -round->lead; index < count; index++) {
        int64_t due = start + (index + round->lead) * SECOND / round->rate;
        struct timespec until = {due / SECOND, due % SECOND};
        while (now() < due) clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &until, NULL);
        if (index == 0) puts("begin");
        if (index >= 0) late[index] = now() - due;
        produce(topic, RD_KAFKA_PARTITION_UA, due, index);
    }
    puts("end");
    pthread_join(reader, NULL);
    check(rd_kafka_flush(producer, TIMEOUT_SECONDS * 1000));
    rd_kafka_topic_destroy(topic);
    rd_kafka_destroy(producer);
    sem_destroy(&round->primed);
    qsort(end_to_end, count, sizeof *end_to_end, compare);
    qsort(late, count, sizeof *late, compare);
    printf("%" PRId64 " %" PRId64 " %" PRId64 "\n", end_to_end[count / 2], end_to_end[p99], late[p99]);
    free(end_to_end);
    free(late);
}

int main(void) {
    setlinebuf(stdout);
    struct round round;
    while (scanf("%255s %255s %d %d %15s %d %d %d", round.bootstrap, round.topic, &round.partitions, &round.rate,
                 round.linger_ms, &round.lead, &round.count, &round.is_tls) == 8) {
        // Ends a round in which records only trickle in.
        alarm(2 * TIMEOUT_SECONDS + round.count / round.rate);
        run(&round);
        alarm(0);
    }
}
