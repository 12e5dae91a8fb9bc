package console_test

import (
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/console"
)

func TestMaterializedViewFromPreviewToStatus(t *testing.T) {
	t.Parallel()
	b := startOpenWithQueries(t, config.Static{})
	fillWith(b, "orders", `{"id":1,"country":"de"}`, `{"id":2,"country":"de"}`, `{"id":2,"country":"fr"}`)
	const table = "CREATE TEMPORARY TABLE orders (PRIMARY KEY (id)); "
	const view = "CREATE MATERIALIZED VIEW counts AS SELECT COUNT(*) AS n FROM orders"
	if a := ask(b, table+view); a.table() != "2" || !strings.Contains(a.raw, `"verb":"START","name":"counts"`) {
		t.Errorf("the preview: %s", a.raw)
	}
	if a := ask(b, table+"EXPLAIN "+view); !strings.Contains(a.table(), "state,totals-1: each group") {
		t.Errorf("EXPLAIN: %s", a.raw)
	}
	change(b, table+view, "200 ", "started the query counts")
	b.Until("GET /v1/topics/counts/records", `\"n\":2`)
	wantFailure(b, "REFRESH MATERIALIZED VIEW counts", "invalid_sql", "REFRESH is not supported")
	if a := ask(b, "DESCRIBE QUERY counts"); !strings.Contains(a.table(), ";lag,") {
		t.Errorf("the status: %s", a.raw)
	}
	b.Until("GET /connect/connectors/counts/status", "totals-1")
}

func TestViewsRevealNothingMasked(t *testing.T) {
	t.Parallel()
	b := startOpenWithQueries(t, config.Static{"console.mask": "cards:value.pin,keyed:key,parts:key.pin,tagged:headers.token"})
	declarations := ""
	for topic, record := range map[string]string{
		"plain":  `"key":{"text":"1"},"value":{"text":"{\"id\":1}"}`,
		"cards":  `"key":{"text":"1"},"value":{"text":"{\"id\":1,\"pin\":\"s3cr3t\"}"}`,
		"keyed":  `"key":{"text":"s3cr3t"},"value":{"text":"{\"id\":1}"}`,
		"parts":  `"key":{"text":"{\"id\":1,\"pin\":\"s3cr3t\"}"},"value":{"text":"{\"id\":1}"}`,
		"tagged": `"key":{"text":"1"},"headers":[{"key":"token","value":"s3cr3t"}],"value":{"text":"{\"id\":1}"}`,
	} {
		fillWith(b, topic)
		b.Want("POST /v1/topics/"+topic+"/records", "{"+record+"}", "200 ")
		declarations += "CREATE TEMPORARY TABLE " + topic + " WITH ('read' = 'table'); "
	}
	for _, query := range []string{
		"SELECT pin, COUNT(*) AS n FROM cards GROUP BY pin",
		"SELECT id FROM cards QUALIFY ROW_NUMBER() OVER (PARTITION BY pin ORDER BY id) = 1",
		"SELECT id FROM cards QUALIFY ROW_NUMBER() OVER (ORDER BY pin) = 1",
		"SELECT a.id FROM cards a JOIN cards b USING (pin)",
		"SELECT * FROM plain FULL JOIN cards USING (id)",
		// These would have a masked key or header without naming it.
		"SELECT id FROM keyed JOIN plain USING (id)",
		"SELECT id FROM parts JOIN plain USING (id)",
		"SELECT id FROM tagged JOIN plain USING (id)",
		"SELECT id FROM (SELECT id FROM keyed) k JOIN plain USING (id)",
		"SELECT id FROM plain FULL JOIN keyed USING (id)",
		"SELECT id FROM plain JOIN parts USING (id)",
		"SELECT id FROM plain JOIN keyed USING (id)",
		"SELECT id FROM plain UNION ALL SELECT id FROM keyed",
		"SELECT id FROM keyed QUALIFY ROW_NUMBER() OVER (ORDER BY id) <= 2",
	} {
		if a := ask(b, declarations+query); strings.Contains(a.raw, hidden) {
			t.Errorf("%s: %s", query, a.raw)
		}
		change(b, declarations+"CREATE MATERIALIZED VIEW x AS "+query, "400 ", "masked")
	}
	change(b, "CREATE TEMPORARY TABLE cards (PRIMARY KEY (pin)); CREATE TABLE x AS SELECT id FROM cards JOIN plain USING (id)", "400 ", "masked")
	b.Want("GET /connect/connectors", "", "200 []")

	for output, query := range map[string]string{
		"a": "SELECT id FROM cards FULL JOIN tagged USING (id)",
		"b": "SELECT id, COUNT(*) AS n FROM keyed JOIN parts USING (id) GROUP BY id",
		"c": "SELECT id FROM plain JOIN tagged USING (id)",
	} {
		change(b, declarations+"CREATE MATERIALIZED VIEW "+output+" WITH ('partitions' = '1') AS "+query, "200 ")
		b.Until("GET /v1/topics/"+output+"/records", `\"id\":1`)
	}
	for _, topic := range apptest.Fetch[console.List[console.Topic]](b, "GET /v1/topics?internal=true", "").Items {
		if !strings.HasPrefix(topic.Name, "_") && showsHidden(b, topic.Name) {
			t.Errorf("the console shows a masked value in %s", topic.Name)
		}
	}
}
