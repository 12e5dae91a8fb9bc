// load measures a broker with librdkafka and prints the result as a line of JSON. "produce" and "consume" transfer
// records as fast as possible. "latency" produces at a fixed rate and measures the time until a consumer receives each
// record.
//
//   load produce BROKERS TOPIC COUNT SIZE FILE [property=value ...]
//   load consume BROKERS TOPIC COUNT [property=value ...]
//   load latency BROKERS TOPIC COUNT SIZE FILE RATE [property=value ...]
//
// For "produce", COUNT can also be a duration such as 2.5s.
//
// A property whose name starts with "p:" applies only to the producer, and one that starts with "c:" only to the
// consumer. FILE holds the values to send: each has SIZE bytes, and they lie back to back.
#include <fcntl.h>
#include <librdkafka/rdkafka.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

static int64_t now_ns(void) {
	struct timespec t;
	clock_gettime(CLOCK_MONOTONIC, &t);
	return (int64_t)t.tv_sec * 1000000000 + t.tv_nsec;
}

static void die(const char *what, const char *why) {
	fprintf(stderr, "load: %s: %s\n", what, why);
	exit(1);
}

static int64_t *latencies;
static atomic_long delivered, failed, greeted;
static long count;    // the capacity of latencies
static long every = 1; // keep the latency of every nth acknowledgement
static int deliveries; // measure the latency of acknowledgements

static int ascending(const void *a, const void *b) {
	int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;
	return (x > y) - (x < y);
}

static double percentile(long n, double q) {
	if (n == 0)
		return 0;
	long i = (long)(q * n);
	return latencies[i < n ? i : n - 1] / 1e6;
}

static void on_delivery(rd_kafka_t *rk, const rd_kafka_message_t *m, void *opaque) {
	(void)rk, (void)opaque;
	if (m->err) {
		if (atomic_fetch_add(&failed, 1) == 0)
			fprintf(stderr, "load: %s\n", rd_kafka_err2str(m->err));
		return;
	}
	long n = atomic_fetch_add(&delivered, 1);
	if (deliveries && n % every == 0 && n / every < count)
		latencies[n / every] = now_ns() - (int64_t)(intptr_t)m->_private;
}

static rd_kafka_t *client(rd_kafka_type_t type, const char *brokers, int argc, char **argv) {
	char err[512];
	rd_kafka_conf_t *conf = rd_kafka_conf_new();
	rd_kafka_conf_set(conf, "bootstrap.servers", brokers, err, sizeof err);
	if (type == RD_KAFKA_PRODUCER) {
		rd_kafka_conf_set_dr_msg_cb(conf, on_delivery);
	} else {
		rd_kafka_conf_set(conf, "group.id", "load", err, sizeof err);
		rd_kafka_conf_set(conf, "enable.auto.commit", "false", err, sizeof err);
		rd_kafka_conf_set(conf, "auto.offset.reset", "earliest", err, sizeof err);
	}
	for (int i = 0; i < argc; i++) {
		char *eq = strchr(argv[i], '=');
		if (!eq)
			die("expected property=value", argv[i]);
		*eq = 0;
		if (strncmp(argv[i], type == RD_KAFKA_PRODUCER ? "c:" : "p:", 2) != 0) {
			const char *name = argv[i][1] == ':' ? argv[i] + 2 : argv[i];
			if (rd_kafka_conf_set(conf, name, eq + 1, err, sizeof err) != RD_KAFKA_CONF_OK)
				die(name, err);
		}
		*eq = '=';
	}
	rd_kafka_t *rk = rd_kafka_new(type, conf, err, sizeof err);
	if (!rk)
		die("client", err);
	return rk;
}

static const char *pool;
static long pool_values;

static void map_pool(const char *file, long size) {
	int fd = open(file, O_RDONLY);
	off_t bytes = lseek(fd, 0, SEEK_END);
	pool = mmap(NULL, bytes, PROT_READ, MAP_SHARED | MAP_POPULATE, fd, 0);
	if (pool == MAP_FAILED || size < 1 || bytes < size)
		die("cannot read values from", file);
	pool_values = bytes / size;
	close(fd);
}

static int partitions(rd_kafka_t *rk, const char *topic) {
	const struct rd_kafka_metadata *md;
	if (rd_kafka_metadata(rk, 0, rd_kafka_topic_new(rk, topic, NULL), &md, 10000))
		die("metadata", topic);
	int n = md->topics[0].partition_cnt;
	rd_kafka_metadata_destroy(md);
	if (n == 0)
		die("unknown topic", topic);
	return n;
}

// greet sends an empty record to each partition before the measurement, because a new client needs up to a second to
// connect to all brokers. It returns the number of partitions.
static int greet(rd_kafka_t *rk, const char *topic) {
	int n = partitions(rk, topic);
	for (int i = 0; i < n; i++)
		rd_kafka_producev(rk, RD_KAFKA_V_TOPIC(topic), RD_KAFKA_V_PARTITION(i), RD_KAFKA_V_VALUE("", 0), RD_KAFKA_V_END);
	if (rd_kafka_flush(rk, 60000) || atomic_exchange(&delivered, 0) != n)
		die("produce", "a partition did not accept its first record");
	return n;
}

// produce sends n records, or fewer if the clock reaches until.
static void produce(rd_kafka_t *rk, const char *topic, long n, int64_t until, long size, double rate) {
	char *message = malloc(size);
	int64_t begin = now_ns();
	for (long i = 0; i < n; i++) {
		int64_t due = rate > 0 ? begin + (int64_t)(i * 1e9 / rate) : 0;
		if (rate > 0) { // sleep, because spinning would take a core from the broker
			struct timespec t = {due / 1000000000, due % 1000000000};
			clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &t, NULL);
		}
		int64_t at = rate > 0 ? due : now_ns();
		if (at >= until)
			break;
		memcpy(message, pool + i % pool_values * size, size);
		if (rate > 0)
			memcpy(message, &at, sizeof at);
		for (;;) {
			rd_kafka_resp_err_t e = rd_kafka_producev(rk, RD_KAFKA_V_TOPIC(topic), RD_KAFKA_V_VALUE(message, size),
				RD_KAFKA_V_MSGFLAGS(RD_KAFKA_MSG_F_COPY), RD_KAFKA_V_OPAQUE((void *)(intptr_t)at), RD_KAFKA_V_END);
			if (!e)
				break;
			if (e != RD_KAFKA_RESP_ERR__QUEUE_FULL)
				die("produce", rd_kafka_err2str(e));
			rd_kafka_poll(rk, 10);
		}
		if (i % 64 == 0)
			rd_kafka_poll(rk, 0);
	}
	if (rd_kafka_flush(rk, 120000))
		die("flush", "timed out");
}

static void report(const char *mode, long n, double bytes, double seconds, long latency) {
	if (latency)
		qsort(latencies, latency, sizeof *latencies, ascending);
	printf("{\"mode\":\"%s\",\"records\":%ld,\"seconds\":%.6f,\"records_per_s\":%.0f,\"mb_per_s\":%.4f,\"p50_ms\":%.3f,\"p99_ms\":%.3f,\"p999_ms\":%.3f,\"failed\":%ld}\n",
		mode, n, seconds, n / seconds, bytes / 1e6 / seconds, percentile(latency, .5), percentile(latency, .99), percentile(latency, .999), atomic_load(&failed));
}

// assign makes the consumer read each partition from its start, or from its current end.
static void assign(rd_kafka_t *rk, const char *topic, int from_end) {
	rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(8);
	for (int i = 0, n = partitions(rk, topic); i < n; i++) {
		int64_t low, high = 0;
		if (from_end && rd_kafka_query_watermark_offsets(rk, topic, i, &low, &high, 10000))
			die("look up the end offset", topic);
		rd_kafka_topic_partition_list_add(list, topic, i)->offset = high;
	}
	if (rd_kafka_assign(rk, list))
		die("assign", topic);
}

static rd_kafka_message_t *receive(rd_kafka_t *rk) {
	for (;;) {
		rd_kafka_message_t *m = rd_kafka_consumer_poll(rk, 30000);
		if (!m)
			die("consume", "no records for 30 s");
		if (!m->err)
			return m;
		rd_kafka_message_destroy(m);
	}
}

// consume reads count records. The clock starts at the first one.
static void consume(rd_kafka_t *rk) {
	rd_kafka_message_destroy(receive(rk));
	rd_kafka_queue_t *queue = rd_kafka_queue_get_consumer(rk);
	static rd_kafka_message_t *batch[2000];
	int64_t begin = now_ns(), last = begin;
	double bytes = 0;
	for (long left = count - 1; left > 0;) {
		// The function waits until the batch is full, so do not ask for more than is left.
		ssize_t k = rd_kafka_consume_batch_queue(queue, 100, batch, left < 2000 ? left : 2000);
		if (k > 0)
			last = now_ns();
		else if (now_ns() - last > 30000000000LL)
			die("consume", "no records for 30 s");
		for (ssize_t i = 0; i < k; i++) {
			if (!batch[i]->err)
				bytes += batch[i]->len, left--;
			rd_kafka_message_destroy(batch[i]);
		}
	}
	report("consume", count - 1, bytes, (now_ns() - begin) / 1e9, 0);
}

// read_stamps reads count records that start with the time at which they were due.
static void *read_stamps(void *rk) {
	for (long got = 0; got < count;) {
		rd_kafka_message_t *m = receive(rk);
		int64_t due;
		if (m->len < sizeof due) {
			atomic_fetch_add(&greeted, 1);
		} else {
			memcpy(&due, m->payload, sizeof due);
			latencies[got++] = now_ns() - due;
		}
		rd_kafka_message_destroy(m);
	}
	return NULL;
}

int main(int argc, char **argv) {
	if (argc < 5)
		die("usage", "load produce|consume|latency BROKERS TOPIC COUNT ...");
	const char *mode = argv[1], *brokers = argv[2], *topic = argv[3];
	int timed = strchr(argv[4], 's') != NULL;
	count = timed ? 1 << 22 : atol(argv[4]);
	latencies = calloc(count + 1, sizeof *latencies);
	if (!strcmp(mode, "produce") && argc >= 7) {
		long size = atol(argv[5]);
		map_pool(argv[6], size);
		rd_kafka_t *rk = client(RD_KAFKA_PRODUCER, brokers, argc - 7, argv + 7);
		greet(rk, topic);
		deliveries = 1, every = timed ? 16 : 1;
		int64_t begin = now_ns();
		produce(rk, topic, timed ? INT64_MAX : count, timed ? begin + (int64_t)(atof(argv[4]) * 1e9) : INT64_MAX, size, 0);
		long n = atomic_load(&delivered);
		report(mode, n, (double)n * size, (now_ns() - begin) / 1e9, n / every < count ? n / every : count);
		return atomic_load(&failed) != 0;
	}
	if (!strcmp(mode, "consume")) {
		rd_kafka_t *rk = client(RD_KAFKA_CONSUMER, brokers, argc - 5, argv + 5);
		assign(rk, topic, 0);
		consume(rk);
		return 0;
	}
	if (strcmp(mode, "latency") || argc < 8 || atol(argv[5]) < 8 || atof(argv[7]) <= 0)
		die("usage", "load produce BROKERS TOPIC COUNT SIZE FILE, or load latency BROKERS TOPIC COUNT SIZE FILE RATE with SIZE >= 8");
	long size = atol(argv[5]);
	map_pool(argv[6], size);
	rd_kafka_t *consumer = client(RD_KAFKA_CONSUMER, brokers, argc - 8, argv + 8);
	rd_kafka_t *rk = client(RD_KAFKA_PRODUCER, brokers, argc - 8, argv + 8);
	assign(consumer, topic, 1);
	pthread_t thread;
	pthread_create(&thread, NULL, read_stamps, consumer);
	for (int n = greet(rk, topic); atomic_load(&greeted) < n;)
		usleep(1000);
	prctl(PR_SET_TIMERSLACK, 1); // by default, Linux may wake this thread 50 microseconds late
	int64_t begin = now_ns();
	produce(rk, topic, count, INT64_MAX, size, atof(argv[7]));
	pthread_join(thread, NULL);
	report(mode, count, (double)count * size, (now_ns() - begin) / 1e9, count);
	return atomic_load(&failed) != 0;
}
