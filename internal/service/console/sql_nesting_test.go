package console_test

import (
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/config"
)

func TestNestedQueriesRevealNothingMasked(t *testing.T) {
	t.Parallel()
	b := startOpenWithQueries(t, config.Static{"console.mask": "cards:value.pin,cards:value.owner.ssn,keyed:key"})
	fillWith(b, "cards", `{"id":1,"pin":"s3cr3t","owner":{"name":"Ann","ssn":"s3cr3t"}}`)
	fillWith(b, "plain", `{"id":1}`)
	fillWith(b, "keyed")
	b.Want("POST /v1/topics/keyed/records", `{"key":{"text":"s3cr3t"},"value":{"text":"{\"id\":1}"}}`, "200 ")
	for _, query := range []string{
		"SELECT p FROM (SELECT pin AS p FROM cards)",
		"SELECT pin FROM (SELECT * FROM cards)",
		"SELECT _value AS v FROM (SELECT * FROM cards)",
		"SELECT _key AS k FROM (SELECT * FROM (SELECT * FROM keyed))",
		"SELECT id FROM (SELECT * FROM cards) WHERE pin LIKE 's%'",
		"SELECT owner.ssn FROM (SELECT * FROM cards)",
		"SELECT o.ssn FROM (SELECT owner AS o FROM cards)",
		"SELECT ssn FROM (SELECT owner.* FROM cards)",
		"WITH plain AS (SELECT * FROM cards) SELECT pin FROM plain",
		"SELECT 'a' AS p FROM plain UNION ALL SELECT pin FROM cards",
		"SELECT _key AS k FROM (SELECT * FROM plain UNION ALL SELECT * FROM keyed)",
	} {
		if a := ask(b, query); a.Error == nil || strings.Contains(a.raw, hidden) {
			t.Errorf("%s: %s", query, a.raw)
		}
		change(b, "CREATE TABLE x WITH ('key' = 'id') AS "+query, "400 ")
	}
	for _, query := range []string{
		"SELECT * FROM (SELECT * FROM cards)",
		"SELECT * FROM cards UNION ALL SELECT * FROM cards",
		"WITH c AS (SELECT * FROM cards) SELECT c.* FROM c",
		"SELECT id FROM plain UNION ALL SELECT id FROM keyed",
		"SELECT id FROM (SELECT id FROM keyed)",
	} {
		if a := ask(b, query); strings.Contains(a.raw, hidden) {
			t.Errorf("%s: %s", query, a.raw)
		}
		change(b, "CREATE TABLE x AS "+query, "400 ", "masked")
	}
	wantFailure(b, "CREATE TEMPORARY VIEW v AS SELECT pin FROM cards; SELECT * FROM v", "invalid_sql", "masked")
	change(b, "CREATE TEMPORARY VIEW v AS SELECT * FROM cards; CREATE TABLE x AS SELECT * FROM v", "400 ", "masked")
	b.Want("GET /connect/connectors", "", "200 []")

	const view = "CREATE TEMPORARY VIEW v AS SELECT id, owner.name FROM cards; "
	wantRows(b, view+"SELECT * FROM v", "1,Ann")
	wantRows(b, view+"CREATE TABLE owners AS SELECT * FROM v", "1,Ann")
	change(b, view+"CREATE TABLE owners AS SELECT * FROM v", "200 ")
	b.Until("GET /v1/topics/owners/records", `\"name\":\"Ann\"`)
	b.Want("GET /connect/connectors/owners/config", "", "CREATE TEMPORARY VIEW v")
}
