package console_test

import (
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/console"
)

func TestMasksCoverInternalTopicsAndDeadLetters(t *testing.T) {
	t.Parallel()
	b := startOpenWithQueries(t, config.Static{"console.mask": "payments:value.card"})
	fillWith(b, "payments", `{"id":"1","card":"s3cr3t"}`, `{"id":"odd","card":"s3cr3t"}`)
	const script = "SET 'errors.tolerance' = 'all'; SET 'errors.deadletterqueue.topic.name' = 'letters'; " +
		"CREATE TABLE q AS SELECT CAST(id AS BIGINT) AS id, COUNT(card) AS n FROM payments GROUP BY CAST(id AS BIGINT)"
	b.Want("PUT /connect/connectors/q/config", jsonOf(map[string]string{"connector.class": "SQL", "sql": script}), "201 ")
	b.Until("GET /v1/topics/q/records", `\"n\":1`)
	b.Until("GET /v1/topics/letters/records", "odd")
	for _, topic := range apptest.Fetch[console.List[console.Topic]](b, "GET /v1/topics?internal=true", "").Items {
		if !strings.HasPrefix(topic.Name, "_") && showsHidden(b, topic.Name) {
			t.Errorf("the console shows a masked value in %s", topic.Name)
		}
	}
	change(b, "CREATE TABLE x AS SELECT card FROM letters", "masked")

	change(b, "DROP QUERY q", "200 ")
	for _, path := range []string{"records", "records?q=s3cr", "records/0/0", "records/0/0/value", "download", "download?format=csv", "columns"} {
		if got := b.Text("GET /v1/topics/letters/"+path, ""); strings.Contains(got, hidden) {
			t.Errorf("%s: %s", path, got)
		}
	}
	if a := ask(b, "SELECT * FROM letters"); strings.Contains(a.raw, hidden) || !strings.Contains(a.raw, "masked") {
		t.Errorf("SQL: %s", a.raw)
	}
	b.Want("POST /v1/topics/letters/replay", `{"topic":"payments"}`, "masked")
	deleted := apptest.Fetch[console.Change](b, "DELETE /v1/topics/payments", "")
	b.Want("POST /v1/trash/"+strings.TrimPrefix(deleted.Undo, "gregor trash restore ")+"/restore", `{"as":"open"}`, "409 ", "masked")

	b.Want("POST /v1/roles", `{"name":"unmasked"}`, "200 ")
	b.Want("PUT /v1/roles/unmasked/members/ANONYMOUS", "", "200 ")
	wantRows(b, "SELECT card FROM letters", hidden)
}
