// A chaos test client built on librdkafka. It runs an idempotent producer, a consumer that reads all partitions, and
// two group members, which periodically leave and are replaced. test/fault/chaos/README.md describes what the program prints.
//
//   client BROKERS TOPIC PARTITIONS START PRODUCER RATE SEED [NAME=VALUE...]
//
// START is the start of the test, in nanoseconds on the monotonic clock. PRODUCER is a number that identifies the
// producer in its records, and RATE is how many records it sends per second. SEED determines how long members stay in
// the group. The program reads commands from its standard input. After "flush", the producer sends no more records, and
// the program prints "flushed" once it has received a response for every record. On "stop" or end of input, it shuts
// down.
#include <librdkafka/rdkafka.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define MAX_PARTITIONS 10000
#define MAX_IN_FLIGHT 64
#define GROUP "chaos-rdkafka"

static const char *brokers, *topic;
static char **settings; // NAME=VALUE for each client, and then NULL
static int partitions, producer;
static int64_t start;
static double rate;
static atomic_bool flushing, stopping;

static int64_t now(void) {
	struct timespec t;
	clock_gettime(CLOCK_MONOTONIC, &t);
	return (int64_t)t.tv_sec * 1000000000 + t.tv_nsec - start;
}

static void sleep_ms(long ms) {
	struct timespec t = {ms / 1000, ms % 1000 * 1000000};
	nanosleep(&t, NULL);
}

// print prints a history event. The fields argument is a printf format for its JSON fields.
static void print(const char *kind, const char *name, const char *fields, ...) {
	va_list arguments;
	va_start(arguments, fields);
	flockfile(stdout);
	printf("{\"kind\":\"%s\",\"client\":\"%s\",\"data\":{", kind, name);
	vprintf(fields, arguments);
	printf("}}\n");
	fflush(stdout);
	funlockfile(stdout);
	va_end(arguments);
}

static void print_error(const char *name, const char *operation, const char *error) {
	char text[512];
	snprintf(text, sizeof text, "%s: %s", operation, error);
	for (char *p = text; *p; p++)
		if (*p == '"' || *p == '\\' || (unsigned char)*p < ' ')
			*p = ' ';
	print("error", name, "\"text\":\"%s\"", text);
}

static void set(rd_kafka_conf_t *conf, const char *name, const char *value) {
	char error[512];
	if (rd_kafka_conf_set(conf, name, value, error, sizeof error) != RD_KAFKA_CONF_OK) {
		print_error("rdkafka", name, error);
		exit(2);
	}
}

static rd_kafka_conf_t *new_conf(const char *name) {
	rd_kafka_conf_t *conf = rd_kafka_conf_new();
	set(conf, "bootstrap.servers", brokers);
	set(conf, "client.id", name);
	set(conf, "log_level", "0");
	for (char **setting = settings; *setting; setting++) {
		char key[128];
		size_t length = strcspn(*setting, "=");
		snprintf(key, sizeof key, "%.*s", (int)length, *setting);
		set(conf, key, (*setting)[length] ? *setting + length + 1 : "");
	}
	return conf;
}

static rd_kafka_t *new_client(rd_kafka_type_t type, rd_kafka_conf_t *conf, const char *name) {
	char error[512];
	rd_kafka_t *rk = rd_kafka_new(type, conf, error, sizeof error);
	if (!rk) {
		print_error(name, "client", error);
		exit(2);
	}
	return rk;
}

// Producer

struct record {
	int partition;
	long n;
	int64_t start;
};

static atomic_int in_flight[MAX_PARTITIONS];
static char producer_name[64];

static void print_send(const struct record *s, const char *outcome, int64_t offset, int64_t end) {
	print("send", producer_name, "\"value\":{\"producer\":%d,\"partition\":%d,\"n\":%ld},\"outcome\":\"%s\",\"offset\":%lld,\"start\":%lld,\"end\":%lld",
		producer, s->partition, s->n, outcome, (long long)offset, (long long)s->start, (long long)end);
}

static void on_delivery(rd_kafka_t *rk, const rd_kafka_message_t *m, void *opaque) {
	(void)rk, (void)opaque;
	struct record *s = m->_private;
	atomic_fetch_sub(&in_flight[s->partition], 1);
	print_send(s, m->err ? "unknown" : "acknowledged", m->err ? -1 : m->offset, now());
	if (m->err)
		print_error(producer_name, "delivery", rd_kafka_err2str(m->err));
	free(s);
}

static rd_kafka_t *new_producer(void) {
	rd_kafka_conf_t *conf = new_conf(producer_name);
	set(conf, "enable.idempotence", "true");
	set(conf, "linger.ms", "2");
	rd_kafka_conf_set_dr_msg_cb(conf, on_delivery);
	return new_client(RD_KAFKA_PRODUCER, conf, producer_name);
}

// replace_if_fatal returns a new producer if this one has a fatal error. librdkafka first reports the old producer's
// remaining records to the delivery callback as failed.
static rd_kafka_t *replace_if_fatal(rd_kafka_t *rk) {
	char error[512];
	if (!rd_kafka_fatal_error(rk, error, sizeof error))
		return rk;
	print_error(producer_name, "fatal", error);
	rd_kafka_purge(rk, RD_KAFKA_PURGE_F_QUEUE | RD_KAFKA_PURGE_F_INFLIGHT);
	rd_kafka_flush(rk, 1000);
	rd_kafka_destroy(rk);
	return new_producer();
}

static void send_one(rd_kafka_t *rk, int partition, long n, const char *padding) {
	char text[512];
	struct record *s = malloc(sizeof *s);
	*s = (struct record){partition, n, now()};
	print_send(s, "pending", -1, 0);
	int size = snprintf(text, sizeof text, "%d|%d|%ld|%s", producer, partition, n, padding);
	atomic_fetch_add(&in_flight[partition], 1);
	rd_kafka_resp_err_t err = rd_kafka_producev(rk, RD_KAFKA_V_TOPIC(topic), RD_KAFKA_V_PARTITION(partition), RD_KAFKA_V_VALUE(text, size),
		RD_KAFKA_V_MSGFLAGS(RD_KAFKA_MSG_F_COPY), RD_KAFKA_V_OPAQUE(s), RD_KAFKA_V_END);
	if (err) {
		atomic_fetch_sub(&in_flight[partition], 1);
		print_error(producer_name, "produce", rd_kafka_err2str(err));
		free(s);
	}
}

static void *produce(void *unused) {
	(void)unused;
	char padding[121];
	memset(padding, 'x', 120);
	padding[120] = 0;
	rd_kafka_t *rk = new_producer();
	long next[MAX_PARTITIONS] = {0};
	int64_t due = now();
	for (int partition = 0; !flushing && !stopping; partition = (partition + 1) % partitions) {
		while (due > now() && !flushing && !stopping)
			rd_kafka_poll(rk, 1);
		due += (int64_t)(1e9 / rate);
		if (due < now() - 1000000000)
			due = now(); // after a long delay, do not catch up
		rd_kafka_poll(rk, 0);
		rk = replace_if_fatal(rk);
		if (in_flight[partition] < MAX_IN_FLIGHT)
			send_one(rk, partition, next[partition]++, padding);
	}
	while (rd_kafka_outq_len(rk) > 0 && !stopping)
		rd_kafka_poll(rk, 100);
	print("flushed", producer_name, "");
	while (!stopping)
		sleep_ms(50);
	rd_kafka_purge(rk, RD_KAFKA_PURGE_F_QUEUE | RD_KAFKA_PURGE_F_INFLIGHT);
	rd_kafka_flush(rk, 1000);
	rd_kafka_destroy(rk);
	return NULL;
}

// Consumers

static int print_read(const char *name, const rd_kafka_message_t *m) {
	int sender, partition;
	long n;
	char text[256];
	int size = m->len < sizeof text - 1 ? (int)m->len : (int)sizeof text - 1;
	memcpy(text, m->payload, size);
	text[size] = 0;
	if (sscanf(text, "%d|%d|%ld|", &sender, &partition, &n) != 3) {
		print("unexpected", name, "\"text\":\"offset %lld of partition %d has an unknown value\"", (long long)m->offset, m->partition);
		return 0;
	}
	print("read", name, "\"partition\":%d,\"offset\":%lld,\"value\":{\"producer\":%d,\"partition\":%d,\"n\":%ld},\"at\":%lld",
		m->partition, (long long)m->offset, sender, partition, n, (long long)now());
	return 1;
}

static void *consume(void *unused) {
	(void)unused;
	const char *name = "rdkafka-consumer";
	rd_kafka_conf_t *conf = new_conf(name);
	set(conf, "group.id", "chaos-rdkafka-without-commits");
	set(conf, "enable.auto.commit", "false");
	set(conf, "auto.offset.reset", "error");
	print("consumer", name, "\"group\":\"\"");
	rd_kafka_t *rk = new_client(RD_KAFKA_CONSUMER, conf, name);
	rd_kafka_poll_set_consumer(rk);
	rd_kafka_topic_partition_list_t *all = rd_kafka_topic_partition_list_new(partitions);
	for (int i = 0; i < partitions; i++)
		rd_kafka_topic_partition_list_add(all, topic, i)->offset = 0;
	rd_kafka_assign(rk, all);
	rd_kafka_topic_partition_list_destroy(all);
	while (!stopping) {
		rd_kafka_message_t *m = rd_kafka_consumer_poll(rk, 100);
		if (!m)
			continue;
		if (m->err)
			print_error(name, "poll", rd_kafka_message_errstr(m));
		else
			print_read(name, m);
		rd_kafka_message_destroy(m);
	}
	rd_kafka_consumer_close(rk);
	rd_kafka_destroy(rk);
	return NULL;
}

struct member {
	char name[64];
	int64_t pending[MAX_PARTITIONS]; // the next offset to commit in each partition, or -1
};

static void print_commits(struct member *m, int64_t start, int acked, int64_t end) {
	for (int i = 0; i < partitions; i++)
		if (m->pending[i] >= 0)
			print("commit", m->name, "\"group\":\"" GROUP "\",\"member\":\"%s\",\"partition\":%d,\"offset\":%lld,\"acked\":%s,\"start\":%lld,\"end\":%lld",
				m->name, i, (long long)m->pending[i], acked ? "true" : "false", (long long)start, (long long)end);
}

static void commit_pending(rd_kafka_t *rk, struct member *m) {
	rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(partitions);
	for (int i = 0; i < partitions; i++)
		if (m->pending[i] >= 0)
			rd_kafka_topic_partition_list_add(list, topic, i)->offset = m->pending[i];
	if (list->cnt > 0) {
		int64_t commit_start = now();
		print_commits(m, commit_start, 0, 0);
		rd_kafka_resp_err_t err = rd_kafka_commit(rk, list, 0);
		for (int i = 0; !err && i < list->cnt; i++)
			err = list->elems[i].err;
		print_commits(m, commit_start, !err, now());
		if (err)
			print_error(m->name, "commit", rd_kafka_err2str(err));
		for (int i = 0; i < partitions; i++)
			m->pending[i] = -1;
	}
	rd_kafka_topic_partition_list_destroy(list);
}

static void on_rebalance(rd_kafka_t *rk, rd_kafka_resp_err_t err, rd_kafka_topic_partition_list_t *list, void *opaque) {
	struct member *m = opaque;
	if (err == RD_KAFKA_RESP_ERR__ASSIGN_PARTITIONS) {
		for (int i = 0; i < list->cnt; i++)
			print("assigned", m->name, "\"partition\":%d,\"at\":%lld", list->elems[i].partition, (long long)now());
		rd_kafka_assign(rk, list);
		return;
	}
	int lost = rd_kafka_assignment_lost(rk);
	if (!lost)
		commit_pending(rk, m);
	for (int i = 0; i < partitions; i++)
		m->pending[i] = -1;
	for (int i = 0; i < list->cnt; i++)
		print("revoked", m->name, "\"partition\":%d,\"at\":%lld,\"lost\":%s", list->elems[i].partition, (long long)now(), lost ? "true" : "false");
	rd_kafka_assign(rk, NULL);
}

static void run_member(struct member *m, int64_t until) {
	rd_kafka_conf_t *conf = new_conf(m->name);
	set(conf, "group.id", GROUP);
	set(conf, "session.timeout.ms", "10000");
	set(conf, "heartbeat.interval.ms", "1000");
	set(conf, "enable.auto.commit", "false");
	set(conf, "auto.offset.reset", "earliest");
	rd_kafka_conf_set_rebalance_cb(conf, on_rebalance);
	rd_kafka_conf_set_opaque(conf, m);
	for (int i = 0; i < partitions; i++)
		m->pending[i] = -1;
	print("consumer", m->name, "\"group\":\"" GROUP "\"");
	rd_kafka_t *rk = new_client(RD_KAFKA_CONSUMER, conf, m->name);
	rd_kafka_poll_set_consumer(rk);
	rd_kafka_topic_partition_list_t *topics = rd_kafka_topic_partition_list_new(1);
	rd_kafka_topic_partition_list_add(topics, topic, RD_KAFKA_PARTITION_UA);
	rd_kafka_subscribe(rk, topics);
	rd_kafka_topic_partition_list_destroy(topics);
	while (!stopping && now() < until) {
		int64_t round = now() + 200000000;
		rd_kafka_message_t *message = rd_kafka_consumer_poll(rk, 200);
		for (int count = 1; message; count++) {
			if (message->err)
				print_error(m->name, "poll", rd_kafka_message_errstr(message));
			else if (print_read(m->name, message))
				m->pending[message->partition] = message->offset + 1;
			rd_kafka_message_destroy(message);
			message = count < 500 && now() < round ? rd_kafka_consumer_poll(rk, 20) : NULL;
		}
		commit_pending(rk, m);
	}
	rd_kafka_consumer_close(rk);
	rd_kafka_destroy(rk);
}

struct member_thread {
	int number;
	unsigned seed;
};

// run_members runs group members one after another. Each one leaves after 20 to 60 s.
static void *run_members(void *p) {
	struct member_thread *t = p;
	struct member *m = malloc(sizeof *m);
	for (int i = 0; !stopping; i++) {
		snprintf(m->name, sizeof m->name, "rdkafka-member-%d.%d", t->number, i);
		run_member(m, now() + (int64_t)(20 + rand_r(&t->seed) % 40) * 1000000000);
	}
	free(m);
	return NULL;
}

int main(int argc, char **argv) {
	if (argc < 8 || (partitions = atoi(argv[3])) < 1 || partitions > MAX_PARTITIONS) {
		fprintf(stderr, "usage: client BROKERS TOPIC PARTITIONS START PRODUCER RATE SEED [NAME=VALUE...]\n");
		return 2;
	}
	settings = argv + 8;
	brokers = argv[1], topic = argv[2], start = atoll(argv[4]), producer = atoi(argv[5]), rate = atof(argv[6]);
	snprintf(producer_name, sizeof producer_name, "producer-%d", producer);
	pthread_t threads[4];
	struct member_thread members[2] = {{0, (unsigned)atoi(argv[7])}, {1, (unsigned)atoi(argv[7]) + 1}};
	pthread_create(&threads[0], NULL, produce, NULL);
	pthread_create(&threads[1], NULL, consume, NULL);
	for (int i = 0; i < 2; i++)
		pthread_create(&threads[2 + i], NULL, run_members, &members[i]);
	char line[64];
	while (fgets(line, sizeof line, stdin) && strcmp(line, "stop\n"))
		if (!strcmp(line, "flush\n"))
			flushing = 1;
	stopping = 1;
	for (int i = 0; i < 4; i++)
		pthread_join(threads[i], NULL);
	return 0;
}
