//go:build integration

package operations

import (
	"encoding/json"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

// firstMetrics are the metrics of the first release, each with the beginning of one of its series.
var firstMetrics = map[string][]string{
	"counter": {"connections_accepted_total{", "connections_refused_total ", "connections_rejected_total ", "network_in_bytes_total ",
		"network_out_bytes_total ", `requests_total{api="Produce"`, "records_in_total ", "batches_in_total ", "bytes_in_total ",
		"bytes_out_total ", "produce_errors_total ", "fetch_errors_total "},
	"gauge": {"connections{", "fetch_sessions ", "topics ", "partitions ", "offline_partitions ", "metadata_offset ",
		`log_start_offset{partition="0",topic="orders"} 0`, `log_end_offset{partition="0",topic="orders"} 10`,
		`high_watermark{partition="0",topic="orders"} 10`, `log_size_bytes{partition="0",topic="orders"} `,
		`consumer_group_offset{group="billing",partition="0",topic="orders"} 4`, `consumer_group_lag{group="billing",partition="0",topic="orders"} 6`},
}

func TestDashboardsOfTheFirstReleaseWork(t *testing.T) {
	withOneAndThreeNodes(t, func(t *testing.T, size int) {
		c := startCluster(t, size, "--set", "offsets.topic.num.partitions=1")
		c.Run("gregor topic create orders -p 1")
		c.Produce("orders", 10, 10)
		c.ExpectAll("orders")
		client := c.Client()
		defer client.Close()
		var offsets kadm.Offsets
		offsets.AddOffset("orders", 0, 4, -1)
		c.Check(kadm.NewClient(client).CommitAllOffsets(c.Context(), "billing", offsets))

		scrape := func() (pages string) {
			for _, n := range c.Nodes {
				_, page := n.Get("/metrics")
				pages += page
			}
			return pages
		}
		for kind, all := range firstMetrics {
			for _, series := range all {
				c.Eventually("/metrics has the "+kind+" gregor_"+series, func() bool { // followers learn the high watermark later
					pages, name := scrape(), series[:strings.IndexAny(series, "{ ")]
					return strings.Contains(pages, "\ngregor_"+series) && strings.Contains(pages, "# TYPE gregor_"+name+" "+kind)
				})
			}
		}
		records := 0
		for line := range strings.Lines(scrape()) {
			if value, ok := strings.CutPrefix(line, "gregor_records_in_total "); ok {
				n, err := strconv.Atoi(strings.TrimSpace(value))
				c.Check(err)
				records += n
			}
		}
		if records != 10 {
			t.Errorf("the nodes have counted %d records, want 10", records)
		}

		c.Run("gregor config set --broker-defaults metrics.deprecated.enable=false")
		c.Eventually("the deprecated names are gone", func() bool {
			pages := scrape()
			return strings.Count(pages, "\ngregor_ready ") == size && !strings.Contains(pages, "gregor_records_in_total")
		})
	})
}

func TestDumpHasTheFieldsOfTheFirstRelease(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	c.Nodes[0].Stop()
	checked := map[any]bool{}
	for line := range strings.Lines(c.Run("gregor dump %s/metadata -o json", c.Nodes[0].Dir)) {
		var fields map[string]any
		c.Check(json.Unmarshal([]byte(line), &fields))
		kind := fields["type"]
		if kind == "RegisterBroker" {
			fields = fields["broker"].(map[string]any)
		} else if kind != "BrokerChange" {
			continue
		}
		checked[kind] = true
		for old, now := range map[string]string{"barred": "excluded_from_quorum", "newcomer": "awaiting_replicas"} {
			if fields[old] == nil || fields[old] != fields[now] {
				t.Errorf("%s and %s differ in %s", old, now, line)
			}
		}
	}
	if len(checked) != 2 {
		t.Errorf("the dump has only these records about brokers: %v", checked)
	}
}

func TestSettingsOfTheFirstReleaseWork(t *testing.T) {
	t.Parallel()
	for _, unit := range []string{"ms", "minutes", "hours"} {
		t.Run("log.retention."+unit, func(t *testing.T) {
			t.Parallel()
			var flags []string
			for _, setting := range []string{"log.retention." + unit + "=0", "log.retention.check.interval.ms=100", "config.providers=file",
				"connections.max.reauth.ms=-1", "sasl.oauthbearer.jwks.endpoint.refresh.ms=0", "process.roles=broker"} {
				flags = append(flags, "--set", setting)
			}
			c := startCluster(t, 1, flags...)
			c.Run("gregor topic create kept -p 1 -c retention.ms=-1 -c remote.storage.enable=true")
			c.Run("gregor topic create dropped -p 1")
			c.Produce("kept", 5, 10)
			c.Produce("dropped", 5, 10)
			client := c.Client()
			defer client.Close()
			c.Eventually("a retention of 0 has deleted the records", func() bool {
				starts, err := kadm.NewClient(client).ListStartOffsets(c.Context(), "dropped")
				return err == nil && starts["dropped"][0].Offset == 5
			})
			c.ExpectAll("kept")
		})
	}
	const key = "security.inter.broker.protocol"
	if out := newCluster(t).Add().Refuses("--set", key+"=SASL_PLAINTEXT"); !strings.Contains(out, key) {
		t.Errorf("the error does not name the setting: %s", out)
	}
}
