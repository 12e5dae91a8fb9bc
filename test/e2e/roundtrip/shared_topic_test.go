//go:build integration

package roundtrip

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/test/harness"
)

// TestTablesInOneTopicStopWhenTheyGetKeys has two tables whose names give the same topic, and then rows with the same key.
func TestTablesInOneTopicStopWhenTheyGetKeys(t *testing.T) {
	t.Parallel()
	r := startPlainTrip(t, startMariaDB(t), "shop")
	r.execute("CREATE TABLE заказы AS SELECT 1 AS id", "CREATE TABLE товары AS SELECT 1 AS id")
	r.connector("source", r.capture(r.group), intolerant, map[string]string{"topic.prefix": r.name})
	topic := r.topicOf("______")
	r.await("source", func() bool { return len(r.records(topic)) == 2 })

	r.execute("ALTER TABLE заказы ADD PRIMARY KEY (id)", "ALTER TABLE товары ADD PRIMARY KEY (id)",
		"INSERT INTO заказы VALUES (9)", "INSERT INTO товары VALUES (9)")
	harness.Retry(t, func() error {
		trace := r.failure("source")
		for _, record := range r.records(topic) {
			if record.Key != nil {
				return harness.Permanent(fmt.Errorf("the shared topic has a record with the key %s", record.Key))
			}
		}
		if !strings.Contains(trace, topic) {
			return fmt.Errorf("the source has not stopped: %s", trace)
		}
		return nil
	})

	setting := regexp.MustCompile(`'(topic.table.map=[^']+)'`).FindStringSubmatch(r.failure("source"))
	if setting == nil {
		t.Fatalf("the error has no remedy: %s", r.failure("source"))
	}
	var topics map[string]string
	r.check(json.Unmarshal([]byte(strings.TrimPrefix(setting[1], "topic.table.map=")), &topics))
	r.gregor("gregor connector set source " + setting[1])
	connecttest.Eventually(t, func() bool { return r.failure("source") == "" }, "the source has not restarted")
	for table, own := range topics {
		r.gregor("gregor connector snapshot source " + table)
		r.await("source", func() bool {
			keys := map[string]bool{}
			for _, record := range r.records(own) {
				keys[string(record.Key)] = true
			}
			return len(keys) == 2
		})
	}
	if len(topics) != 2 || len(r.records(topic)) != 2 {
		t.Errorf("the tables have the topics %v, and the shared one has %d records", topics, len(r.records(topic)))
	}
}
