package metrics_test

import (
	"crypto/rand"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/app/metrics"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func TestDashboardAndAlertsUseMetricsThatExist(t *testing.T) {
	t.Parallel()
	files := t.TempDir()
	b := &apptest.Browser{T: t, Client: new(http.Client), Daemon: apptest.StartConnectors(t, host.Config{FS: vfs.NewMemory(), Dir: "/data",
		Static: config.Static{"listeners": "127.0.0.1:0", "offsets.topic.num.partitions": "1", "link.sync.interval.ms": "200",
			"bucket.url": "file://" + t.TempDir(), "remote.log.manager.task.interval.ms": "50"}}, files)}
	b.FillTiered("old")
	b.BackUp()
	b.Link("moved")
	b.Fill("orders", 30)
	offsets := kadm.Offsets{}
	offsets.AddOffset("orders", 0, 4, -1)
	if err := kadm.NewClient(b.Kafka()).CommitAllOffsets(t.Context(), "billing", offsets); err != nil {
		t.Fatal(err)
	}
	apptest.UntilConnect(t, b.Client, b.Daemon, "", "PUT /connectors/out/config", textSink(files+"/out", "orders"), `"name":"out"`)
	b.Until("GET /v1/cluster", `"connectors":1`)
	b.Until("GET /metrics?names=cluster", `gregor_connector_lag_seconds{connector="out"`)
	b.Until("GET /metrics", `gregor_connector_records_total{connector="out"} 30`)
	if got := b.Want("GET /v1/connectors", "", `"name":"out"`, `"skipped":0`); strings.Contains(got, `"records":0,`) {
		t.Errorf("the connector has just written records, but its rate is zero: %s", got)
	}
	b.Until("GET /metrics", "gregor_cluster_drained_nodes 0") // after the controller's first round
	page := b.Want("GET /metrics?names=cluster,kafka_exporter", "", `gregor_topic_records_in_total{topic="orders"} 30`,
		"gregor_ready 1", "gregor_active_controller 1",
		`kafka_consumergroup_lag_sum{consumergroup="billing",topic="orders"} 26`)
	if !regexp.MustCompile(`gregor_consumer_group_lag_seconds\{group="billing",topic="orders"\} 3[5-9]\d\d\b`).MatchString(page) {
		t.Error("the oldest unread record has not been waiting for about an hour")
	}
	if strings.Contains(page, `gregor_acknowledge_seconds_count{waits_for="disk"} 0`) {
		t.Error("no write latency was recorded")
	}
	b.Want("GET /metrics?names=jmx", "", "400")
	checkAliases(t, b)
	b.Want("GET /livez", "", "200")
	// These two metrics are missing from the page, because they need an active problem and TLS, respectively.
	page += "\ngregor_problems{\ngregor_certificate_expiry_timestamp_seconds{"
	for _, file := range []string{"alerts.yml", "dashboard.json"} {
		text, err := os.ReadFile("../../../packaging/monitoring/" + file)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range regexp.MustCompile(`gregor_\w+`).FindAllString(string(text), -1) {
			if !strings.Contains(page, "\n"+name+" ") && !strings.Contains(page, "\n"+name+"{") {
				t.Errorf("%s uses %s, which does not exist", file, name)
			}
		}
	}
}

func textSink(file, topic string) string {
	return strings.Replace(apptest.FileConnector("Sink", file, topic), "AvroConverter",
		`StringConverter","key.converter":"StringConverter`, 1)
}

// checkAliases checks that each row of the table of metric aliases yields a metric.
func checkAliases(t *testing.T, b *apptest.Browser) {
	client, records := b.Kafka(), 30
	for ; b.Daemon.Server.Stats.Times[wire.KeyProduce].Load().Sum == 0; records++ { // only some requests are timed
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	sets := []string{"strimzi", "confluent", "redpanda"}
	page := b.Want("GET /metrics?detail=partition&names=cluster,kafka_exporter,"+strings.Join(sets, ","), "",
		`kafka_server_brokertopicmetrics_messagesin_total{topic="orders"} `+strconv.Itoa(records),
		`redpanda_kafka_records_produced_total{redpanda_namespace="kafka",redpanda_topic="orders"} `+
			strconv.Itoa(records),
		`redpanda_kafka_consumer_group_consumers{redpanda_group="billing"} 0`,
		"kafka_controller_kafkacontroller_activebrokercount 1",
		`gregor_log_start_offset{partition="0",topic="orders"} 0`)
	for name, source := range metrics.AliasSources(sets) {
		if !strings.Contains(page, "# TYPE "+name+" ") {
			t.Errorf("%s is missing: its source is %s", name, source)
		}
	}
	if page := b.Want("GET /metrics?names=strimzi", "", "200"); strings.Contains(page, "redpanda_") ||
		strings.Contains(page, "gregor_checks_missing") || strings.Contains(page, "\nuptime") {
		t.Error("the page has metrics that were not asked for")
	}
}

func TestRequestsAndErrorsAreCounted(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t, "message.max.bytes=1000")
	b.Fill("orders", 3)
	client := b.Kafka()
	if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, nil, "orders"); err == nil {
		t.Fatal("created the topic twice")
	}
	large := make([]byte, 5000)
	_, _ = rand.Read(large)
	if client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: large}).FirstErr() == nil {
		t.Fatal("wrote a record that is too large")
	}
	b.Search("orders", "q=k1")
	page := b.Want("GET /metrics", "", `gregor_requests_total{api="CreateTopics",result="error"} 1`,
		`gregor_requests_total{api="Produce",result="error"} 1`, `gregor_topic_records_in_total{topic="orders"} 3`,
		`gregor_topic_errors_total{error="MESSAGE_TOO_LARGE",topic="orders"} 1`,
		`gregor_connections{listener="PLAINTEXT"}`)
	for _, name := range []string{`topic_bytes_out_total{topic="orders"}`, "flush_bytes_total", "flush_seconds_count"} {
		if !strings.Contains(page, "\ngregor_"+name+" ") || strings.Contains(page, "\ngregor_"+name+" 0\n") {
			t.Errorf("gregor_%s is missing or zero", name)
		}
	}
}

func TestSumOfOtherTopicsNeverFalls(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t, "metrics.series.max=1")
	b.Fill("large", 30)
	b.Fill("small", 3)
	b.Fill("tiny", 1)
	const records = "gregor_topic_records_in_total"
	b.Want("GET /metrics", "", records+`{topic="large"} 30`, records+`{topic="(other)"} 4`)
	client := b.Kafka()
	for range 100 {
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "small"}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	page := b.Want("GET /metrics", "", records+`{topic="small"} 103`, records+`{topic="(other)"} 4`)
	if strings.Contains(page, `topic="large"`) {
		t.Error("two topics have their own series, but the limit is one")
	}
}
