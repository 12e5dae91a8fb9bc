package daemon

import (
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorhq/gregor/internal/config"
	"github.com/gregorhq/gregor/internal/vfs"
)

func TestDashboardAndAlertsUseMetricsThatExist(t *testing.T) {
	files := t.TempDir()
	b := &browser{t: t, web: new(http.Client), d: startHTTP(t, withConnectors(Config{FS: vfs.NewMemory(), Dir: "/data",
		Static: config.Static{"listeners": "127.0.0.1:0", "offsets.topic.num.partitions": "1"}}, files))}
	b.fill("orders", 30)
	offsets := kadm.Offsets{}
	offsets.AddOffset("orders", 0, 4, -1)
	if err := kadm.NewClient(b.kafka()).CommitAllOffsets(t.Context(), "billing", offsets); err != nil {
		t.Fatal(err)
	}
	until(t, b.web, b.d, "", "PUT /connectors/out/config", fileConnector("Sink", files+"/out", "orders"), `"name":"out"`)
	b.until("GET /v1/cluster", `"connectors":1`)
	b.until("GET /metrics?names=cluster", `gregor_connector_tasks{connector="out"`)
	page := b.want("GET /metrics?names=cluster,kafka_exporter", "", `gregor_topic_records_in_total{topic="orders"} 30`,
		`gregor_consumer_group_lag_seconds{group="billing",topic="orders"} 35`, "gregor_ready 1",
		"gregor_active_controller 1",
		`kafka_consumergroup_lag_sum{consumergroup="billing",topic="orders"} 6`)
	if strings.Contains(page, "gregor_acknowledge_seconds_count 0") {
		t.Error("no write was timed")
	}
	b.want("GET /metrics?names=strimzi", "", "400")
	b.want("GET /livez", "", "200")
	page += "\ngregor_problems{\ngregor_tls_certificate_expiry_seconds{" // these need a problem and TLS
	for _, file := range []string{"alerts.yml", "dashboard.json"} {
		text, err := os.ReadFile("../../packaging/monitoring/" + file)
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
