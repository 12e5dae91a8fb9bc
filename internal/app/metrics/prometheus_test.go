//go:build integration

package metrics_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/packaging/monitoring"
	"github.com/gregorhq/gregor/test/harness"
)

// TestPrometheus has Prometheus scrape a three-node cluster under load, and then stops one of the nodes.
func TestPrometheus(t *testing.T) {
	const dir = "../../../packaging/monitoring/"
	for _, args := range [][]string{{"check", "rules", dir + "alerts.yml"}, {"test", "rules", dir + "alerts_test.yml", dir + "outage_test.yml"}} {
		if out, err := exec.Command("promtool", args...).CombinedOutput(); err != nil {
			t.Fatalf("promtool %v: %v\n%s", args, err, out)
		}
	}
	nodes := startBusyCluster(t)
	await := startPrometheus(t, nodes, dir+"alerts.yml")
	await(`count(count_over_time(up[1m]) > 2 and up == 1) == 3`)
	await(`sum(gregor_acknowledge_seconds_count{waits_for="replicas"}) > 0`)
	await(`sum(gregor_consumer_group_rebalances_total{group="billing"}) > 0`)
	await(`sum(gregor_share_acknowledgements_total{type="accept"}) > 0 and sum(gregor_share_deliveries_total) > 0`)
	await(`gregor_connector_records_total{connector="out"} > 0`)
	await(`sum(kafka_controller_kafkacontroller_activebrokercount) == 3`)
	await(`sum(kafka_server_replicamanager_leadercount) == sum(redpanda_cluster_partitions)`)

	lost := 1 + slices.IndexFunc(nodes[1:], func(d *daemon.Daemon) bool { return !d.Node.Quorum().Leads })
	if err := nodes[lost].Close(); err != nil {
		t.Fatal(err)
	}
	await(`sum(gregor_elections_total{kind="failover"}) > 0 and sum(gregor_isr_changes_total{change="shrink"}) > 0`)
	await(`gregor_replica_lag_seconds > 0`)
	await(`ALERTS{alertname="GregorNodeDown"}`)

	variables := strings.NewReplacer("$job", "shop", "$node", ".*", "$topic", ".*", "$group", ".*",
		"$__rate_interval", "1m")
	queries := regexp.MustCompile(`"expr": ("(?:[^"\\]|\\.)*")|"label_values\((.*), \w+\)"`).
		FindAllStringSubmatch(monitoring.Dashboard, -1)
	for _, match := range queries {
		query, err := strconv.Unquote(match[1])
		if match[1] == "" {
			query, err = strconv.Unquote(`"` + match[2] + `"`)
		}
		if err != nil {
			t.Fatal(err)
		}
		await("(" + variables.Replace(query) + ") > -Inf") // the comparison filters out NaN
	}
	if t.Logf("%d queries return data", len(queries)); len(queries) < 30 {
		t.Error("found too few queries in the dashboard")
	}
}

// startBusyCluster starts three nodes with a producer, a consumer group, a share group and a connector.
func startBusyCluster(t *testing.T) (nodes []*daemon.Daemon) {
	files := t.TempDir()
	for i := range 3 {
		static := config.Static{"listeners": "127.0.0.1:0", "offsets.topic.num.partitions": "3"}
		if i > 0 {
			static["join"] = nodes[0].Addresses()[0].String()
		}
		nodes = append(nodes, apptest.StartConnectors(t, host.Config{Dir: t.TempDir(), Static: static}, files))
	}
	connect := func(options ...kgo.Opt) *kgo.Client {
		client, err := kgo.NewClient(append(options, kgo.SeedBrokers(nodes[0].Addresses()[0].String()))...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(client.Close)
		return client
	}
	repeat := func(f func(context.Context)) {
		go func() {
			for ctx := t.Context(); ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
				f(ctx)
			}
		}()
	}
	producer := connect(kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	if _, err := kadm.NewClient(producer).CreateTopic(t.Context(), 6, 3, nil, "orders"); err != nil {
		t.Fatal(err)
	}
	repeat(func(ctx context.Context) { producer.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte("1")}) })
	for _, group := range []kgo.Opt{kgo.ConsumerGroup("billing"), kgo.ShareGroup("workers")} {
		consumer := connect(group, kgo.ConsumeTopics("orders"))
		repeat(func(ctx context.Context) { consumer.PollFetches(ctx) })
	}
	apptest.UntilConnect(t, new(http.Client), nodes[0], "", "PUT /connectors/out/config", textSink(files+"/out", "orders"),
		`"name":"out"`)
	return nodes
}

// startPrometheus starts Prometheus and returns a function that waits until a query has a result.
func startPrometheus(t *testing.T, nodes []*daemon.Daemon, rules string) (await func(query string)) {
	var targets []string
	for _, d := range nodes {
		targets = append(targets, strings.TrimPrefix(d.Web.URL(), "http://"))
	}
	rules, _ = filepath.Abs(rules)
	dir, settings := t.TempDir(), fmt.Sprintf(`{global: {scrape_interval: 2s, evaluation_interval: 2s}, rule_files: [%q],
		scrape_configs: [{job_name: shop, static_configs: [{targets: ["%s"]}],
		params: {detail: [partition], names: ["cluster,strimzi,confluent,redpanda,kafka_exporter"]}}]}`,
		rules, strings.Join(targets, `", "`))
	if err := os.WriteFile(dir+"/prometheus.yml", []byte(settings), 0o600); err != nil {
		t.Fatal(err)
	}
	address := harness.Address()
	server := exec.Command("prometheus", "--config.file", dir+"/prometheus.yml",
		"--storage.tsdb.path", dir+"/data", "--web.listen-address", address, "--log.level", "warn")
	harness.Launch(t, server)
	return func(query string) {
		t.Helper()
		var answer struct {
			Error string
			Data  struct{ Result []any }
		}
		harness.Eventually(t, "there is data for "+query, func() bool {
			r, err := http.Get("http://" + address + "/api/v1/query?query=" + url.QueryEscape(query))
			if err == nil {
				_ = json.NewDecoder(r.Body).Decode(&answer) // Prometheus returns plain text during startup
				_ = r.Body.Close()
			}
			if answer.Error != "" {
				t.Fatalf("no data for %s: %s", query, answer.Error)
			}
			return len(answer.Data.Result) > 0
		})
	}
}
