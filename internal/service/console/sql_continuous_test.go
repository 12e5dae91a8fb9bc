package console_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/app/web"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/console"
	"github.com/gregorhq/gregor/internal/sql/connector"
)

func startWithQueries(t *testing.T, c host.Config) *apptest.Browser {
	c.Static["group.initial.rebalance.delay.ms"] = "0"
	d := apptest.StartWeb(t, c, web.Config{Connectors: []*connect.Plugin{connector.Plugin("test", 1<<30)}})
	return &apptest.Browser{T: t, Daemon: d, Client: new(http.Client)}
}

func startOpenWithQueries(t *testing.T, static config.Static) *apptest.Browser {
	static["listeners"] = "127.0.0.1:0"
	return startWithQueries(t, host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: static})
}

func jsonOf(v any) string {
	text, _ := json.Marshal(v) // cannot fail
	return string(text)
}

func change(b *apptest.Browser, script string, want ...string) {
	b.T.Helper()
	b.Want("POST /v1/queries", jsonOf(console.QueryChange{SQL: script}), want...)
}

func TestContinuousQueryFromPreviewToDrop(t *testing.T) {
	t.Parallel()
	b := startOpenWithQueries(t, config.Static{})
	fillWith(b, "orders", `{"country":"de"}`, `{"country":"de"}`, `{"country":"fr"}`)
	const statement = `CREATE TABLE bursts AS SELECT country, COUNT(*) AS n FROM orders GROUP BY country HAVING COUNT(*) > 1
		EMIT FIRST PER country EVERY INTERVAL '1' MINUTE`
	a := ask(b, statement)
	if a.table() != "de,2" || !strings.Contains(a.raw, `"verb":"START","name":"bursts"`) || !strings.Contains(a.raw, "ignores EMIT FIRST") {
		t.Errorf("the preview: %s", a.raw)
	}
	wantFailure(b, "CREATE TABLE x AS SELECT * FROM orders LIMIT 1", "invalid_sql", "need an ORDER BY")
	wantFailure(b, statement+"; SELECT 1", "invalid_sql", "shows no result")
	change(b, "SELECT 1", "400 ", "changes no continuous query")
	b.Want("POST /v1/queries", jsonOf(console.QueryChange{SQL: statement, From: "now"}), "400 ", `"field":"from"`)
	b.Want("POST /v1/queries?dry_run=true", jsonOf(console.QueryChange{SQL: statement}), "200 ", `"dry_run":true`)
	b.Want("GET /connect/connectors", "", "200 []")
	b.Want("GET /v1/topics/bursts", "", "404 ")

	change(b, statement, "200 ", "started the query bursts", "From latest")
	change(b, statement, "400 ", "exists already", `choose \"Replace\"`)
	change(b, "CREATE TABLE orders2 AS SELECT contry FROM orders", "400 ", `"span":{"start":31,"end":37}`)
	b.Until("GET /v1/topics/bursts/records", `\"n\":2`)
	b.Want("POST /v1/queries", jsonOf(console.QueryChange{SQL: statement, Replace: true}), "200 ", "keeps its offsets")
	b.Want("POST /v1/queries", jsonOf(console.QueryChange{SQL: strings.Replace(statement, "PER country", "PER n", 1), Replace: true}),
		"400 ", `"message":"`, "rebuild.force")
	b.Want("POST /v1/queries", jsonOf(console.QueryChange{SQL: "INSERT INTO copy SELECT * FROM orders", Name: "new", From: "latest"}), `"name":"new"`)
	b.Want("GET /connect/connectors/new/config", "", `"sql.from":"latest"`)

	b.Until("GET /v1/connectors", `"query":{"inputs":["orders"],"output":"bursts"}`)
	b.Until("GET /v1/flow", `"from":"connector:bursts","to":"topic:bursts"`)
	for _, box := range apptest.Fetch[console.FlowMap](b, "GET /v1/flow", "").Boxes {
		if strings.Contains(box.ID, "sql-") || box.Kind == "source" {
			t.Errorf("a part of a query has its own box: %+v", box)
		}
	}
	for name := range strings.FieldsSeq("late_records_total skipped_records_total lookups_total lookup_misses_total lookups_waiting expired_keys_total state_bytes internal_bytes_total") {
		b.Until("GET /metrics", "gregor_query_"+name+`{connector="bursts"}`)
	}
	b.Until("GET /metrics", `gregor_query_step_state_bytes{connector="bursts",step="group-1"}`)
	b.Until("GET /metrics", `gregor_query_step_rows_in_total{connector="bursts",step="group-1"}`)
	b.Until("GET /metrics", `gregor_query_rebuild_phase{connector="bursts",phase="build"} 0`)

	for _, verb := range []string{"PAUSE", "RESET", "DROP"} {
		b.Want("POST /v1/sql", queryBody(verb+" QUERY bursts", ""), `"verb":"`+verb+`"`)
		b.Want("POST /v1/queries?dry_run=true", jsonOf(console.QueryChange{SQL: verb + " QUERY bursts"}), "200 ")
	}
	b.Until("GET /connect/connectors/bursts/status", `"connector":{"state":"RUNNING"`)
	change(b, "PAUSE QUERY bursts", "200 ", "paused the query")
	b.Until("GET /connect/connectors/bursts/status", `"connector":{"state":"PAUSED"`)
	b.Want("POST /v1/sql", queryBody("SHOW QUERIES", ""), `["bursts","paused","orders","bursts"`)
	b.Want("POST /v1/sql", queryBody("DESCRIBE QUERY bursts", ""), `["sql","CREATE TABLE bursts`)
	b.Want("POST /v1/queries", jsonOf(console.QueryChange{SQL: strings.Replace(statement, "COUNT(*) AS", "MAX(_offset) AS", 1), Replace: true}),
		"200 ", "will be rebuilt")
	b.Want("POST /v1/sql", queryBody("CANCEL REBUILD bursts", ""), `"verb":"CANCEL"`)
	change(b, "CANCEL REBUILD bursts", "200 ", "cancelled the rebuild")
	b.Want("POST /v1/sql", queryBody("DESCRIBE QUERY bursts", ""), "COUNT(*) AS n")
	change(b, "RESET QUERY bursts", "400 ", "SET 'rebuild.force' = 'true';")
	change(b, "SET 'rebuild.force' = 'true'; RESET QUERY bursts", "200 ", "deleted its state")
	change(b, "RESUME QUERY bursts", "200 ", "resumed")
	change(b, "DROP QUERY bursts", "200 ", "dropped")
	change(b, "DROP QUERY bursts", "400 ", "there is no query bursts")
}

func TestRestrictedConsolesChangeNoQuery(t *testing.T) {
	t.Parallel()
	for code, static := range map[string]config.Static{"read_only": {"console": "read-only"}, "messages_off": {"console.messages": "off"}} {
		b := startOpenWithQueries(t, static)
		apptest.CreateTopics(t, b.Daemon, nil, 1, 1, "t")
		for _, script := range []string{"CREATE TABLE x AS SELECT _offset AS n FROM t", "PAUSE QUERY x", "DROP QUERY sql-x-n0123456789ab"} {
			change(b, script, "403 ", code)
			b.Text("POST /v1/sql", queryBody(script, ""))
		}
		b.Want("GET /connect/connectors", "", "200 []")
	}
	change(apptest.StartConsole(t), "PAUSE QUERY x", "501 ", "unsupported")
}

func TestQueriesNeedAlterAndAreAudited(t *testing.T) {
	t.Parallel()
	c := apptest.Secure(t, "")
	c.Static["console.mask"] = "other:value"
	stranger := startWithQueries(t, c)
	stranger.Client = apptest.WebClient(t, stranger.Daemon)
	admin := stranger.LogIn(host.AdminUser, apptest.AdminLogin(t, stranger.Daemon).SASL.Password)
	admin.Want("POST /v1/users", `{"name":"ann","password":"secret"}`, "200 ")
	admin.Want("POST /v1/access/allow", `{"principal":"User:ann","consume":["t"]}`, "200 ")
	ann := stranger.LogIn("ann", "secret")
	fillWith(admin, "t", `{"id":1}`)
	const statement = "CREATE TABLE x AS SELECT id FROM t WHERE id <> 4711"
	wantRows(ann, statement, "1")
	change(ann, statement, "403 ", "forbidden")
	change(admin, statement, "200 ")
	change(ann, "DROP QUERY x", "403 ")
	wantFailure(ann, "SHOW QUERIES", "forbidden", "Describe")
	admin.Until("GET /v1/audit", "admin created the connector x")
	admin.Want("PATCH /connect/connectors/x/config", `{"sql":"CREATE TABLE x AS SELECT * FROM other"}`, "403 ", "SQL page")

	admin.Want("POST /v1/access/allow", `{"principal":"User:ann","rights":["describe=cluster"]}`, "200 ")
	ann.Until("GET /v1/connectors", `"output":"x"`)
	ann.Want("POST /v1/sql", queryBody("SHOW QUERIES", ""), `"t","x"`)
	if a := ask(ann, "DESCRIBE QUERY x"); strings.Contains(a.raw, "<> 4711") || strings.Contains(a.table(), "SELECT") || !strings.Contains(a.raw, "needs the Alter") {
		t.Errorf("without Alter: %s", a.raw)
	}
}

func TestConsoleStartsNoQueryThatCopiesMaskedFields(t *testing.T) {
	t.Parallel()
	b := startOpenWithQueries(t, config.Static{"console.mask": "cards:value.pin,cards:value.owner.ssn,keyed:key,tagged:headers.token,whole:value"})
	fillWith(b, "cards", `{"id":1,"pin":"s3cr3t","owner":{"name":"Ann","ssn":"s3cr3t"}}`)
	fillWith(b, "whole", `{"_offset":"s3cr3t"}`)
	fillWith(b, "plain", `{"id":1}`)
	for topic, frame := range map[string]string{"keyed": `"key":{"text":"s3cr3t"}`, "tagged": `"headers":[{"key":"token","value":"s3cr3t"}]`} {
		fillWith(b, topic)
		b.Want("POST /v1/topics/"+topic+"/records", `{`+frame+`,"value":{"text":"{\"id\":1}"}}`, "200 ")
	}
	const lookup = "CREATE TEMPORARY TABLE cards (PRIMARY KEY (id) NOT ENFORCED); "
	for _, script := range []string{
		"CREATE TABLE x AS SELECT * FROM cards",
		"CREATE TABLE x AS SELECT * EXCEPT (pin) FROM CARDS",
		"INSERT INTO x SELECT pin FROM cards",
		"CREATE TABLE x AS SELECT owner FROM cards",
		"CREATE TABLE x AS SELECT owner->>'ssn' AS s FROM cards",
		"CREATE TABLE x AS SELECT owner::json->>'ssn' AS s FROM cards",
		"CREATE TABLE x AS SELECT JSON_STRING(owner) AS s FROM cards",
		"CREATE TABLE x AS SELECT ARRAY[pin] AS s FROM cards",
		"CREATE TABLE x AS SELECT _value->>'pin' AS s FROM cards",
		"CREATE TABLE x AS SELECT id, owner.* FROM cards",
		"CREATE TABLE x AS SELECT id FROM cards WHERE pin LIKE 's%'",
		"CREATE TEMPORARY TABLE cards (copy AS pin); CREATE TABLE x AS SELECT copy FROM cards",
		lookup + "CREATE TABLE x AS SELECT c.* FROM plain p JOIN cards c ON c.id = p.id",
		"SET 'errors.tolerance' = 'all'; SET 'errors.deadletterqueue.topic.name' = 'd'; CREATE TABLE x AS SELECT id FROM cards",
		"CREATE TABLE x AS SELECT _offset AS n FROM whole",
		"CREATE TABLE x AS SELECT id FROM plain WHERE id IN (SELECT _offset FROM whole)",
		"CREATE TABLE x AS SELECT id FROM plain WHERE EXISTS (SELECT 1 FROM cards WHERE pin LIKE 's%')",
		"CREATE TABLE x AS SELECT id FROM cards ORDER BY pin LIMIT 1",
		"CREATE TABLE x AS SELECT id FROM keyed",
		"CREATE TABLE x AS SELECT id FROM tagged",
	} {
		wantFailure(b, script, "invalid_sql", "masked")
		change(b, script, "400 ", "masked")
	}
	page := b.With("X-Requested-With", "console")
	const options = `{"connector.class":"SQL","sql":"CREATE TABLE x AS SELECT * FROM cards"}`
	for request, body := range map[string]string{"POST /connectors": `{"name":"x","Config":` + options + `}`, "PUT /connectors/x/config/": options,
		"PATCH /connectors/x/config": `{"sql.tables":""}`, "PUT /connector-plugins/SQL/config/validate": "\ufeff" + options} {
		page.Want(strings.Replace(request, " ", " /connect", 1), body, "403 ", "SQL page")
	}
	page.Want("PUT /connect/connectors/x/config", `{"connector.class":"Other"}`, "400 ")
	b.Want("GET /connect/connectors", "", "200 []")

	// Neither the outputs of the allowed queries nor their internal topics have masks.
	for output, script := range map[string]string{
		"a": lookup + "CREATE TABLE a AS SELECT p.id, c.owner.name FROM plain p JOIN cards c ON c.id = p.id",
		"b": lookup + "CREATE TABLE b WITH ('key' = 'id') AS SELECT k.id FROM keyed k JOIN cards c ON c.id = k.id",
		"f": "CREATE TEMPORARY TABLE keyed (PRIMARY KEY (id) NOT ENFORCED); CREATE TABLE f AS SELECT p.id FROM plain p JOIN keyed k ON k.id = p.id",
		"e": "CREATE TEMPORARY TABLE keyed (WATERMARK FOR _timestamp AS _timestamp); CREATE TEMPORARY TABLE tagged (WATERMARK FOR _timestamp AS _timestamp);" +
			"CREATE TABLE e AS SELECT a.id FROM keyed a JOIN tagged b ON a.id = b.id " +
			"AND b._timestamp BETWEEN a._timestamp - INTERVAL '1' HOUR AND a._timestamp + INTERVAL '1' HOUR",
		"g": lookup + "CREATE TABLE g AS SELECT p.id, c.owner->>'name' AS name FROM plain p JOIN cards c ON c.id = p.id",
		"c": "CREATE TABLE c AS SELECT id, COUNT(*) AS n FROM tagged GROUP BY id",
		"d": lookup + "CREATE TABLE d WITH ('key' = 'id') AS SELECT k.id FROM tagged k JOIN cards c ON c.id = k.id",
	} {
		change(b, script, "200 ")
		b.Until("GET /v1/topics/"+output+"/records", `\"id\":1`)
	}
	for _, topic := range apptest.Fetch[console.List[console.Topic]](b, "GET /v1/topics?internal=true", "").Items {
		if !strings.HasPrefix(topic.Name, "_") && showsHidden(b, topic.Name) {
			t.Errorf("the console shows a masked value in %s", topic.Name)
		}
	}

	b.Want("POST /v1/roles", `{"name":"unmasked"}`, "200 ")
	b.Want("PUT /v1/roles/unmasked/members/ANONYMOUS", "", "200 ")
	change(b, "CREATE TABLE y AS SELECT * FROM cards", "200 ")
	page.Want("PUT /connect/connectors/x/config", options, "201 ")
}

// showsHidden also looks into binary values, which come in base64.
func showsHidden(b *apptest.Browser, topic string) bool {
	text := b.Text("GET /v1/topics/"+topic+"/records", "")
	for _, form := range []string{hidden, "czNjcjN0", "MzY3Izd", "zM2NyM3"} {
		if strings.Contains(text, form) {
			return true
		}
	}
	return false
}

func TestStarPassesOnNoUnknownFieldOfATopicWithAMask(t *testing.T) {
	t.Parallel()
	b := startOpenWithQueries(t, config.Static{"console.mask": "cards:value.pin"})
	b.Want("POST /v1/roles", `{"name":"unmasked"}`, "200 ")
	b.Want("PUT /v1/roles/unmasked/members/ANONYMOUS", "", "200 ")
	for topic, want := range map[string]string{
		"cards": `"{\"id\":2,\"home\":{\"n\":2}}"`,
		"plain": `"{\"id\":2,\"home\":{\"n\":2,\"zip\":4},\"later\":3}"`,
	} {
		fillWith(b, topic, `{"id":1,"home":{"n":1},"email":"a@b"}`)
		change(b, "CREATE TABLE "+topic+"_copy AS SELECT * EXCEPT (email) FROM "+topic, "200 ")
		b.Want("POST /v1/topics/"+topic+"/records", `{"value":{"text":"{\"id\":2,\"home\":{\"n\":2,\"zip\":4},\"later\":3}"}}`, "200 ")
		b.Until("GET /v1/topics/"+topic+"_copy/records", want)
	}
	change(b, "CREATE TABLE whole AS SELECT * FROM cards", "200 ")
	b.Until("GET /v1/topics/whole/download", `later`) // a download has only committed records, like the sample of the next query
	change(b, "CREATE TABLE part AS SELECT * EXCEPT (email, home, later) FROM whole", "200 ")
	b.Want("POST /v1/topics/cards/records", `{"value":{"text":"{\"id\":4,\"pin\":5}"}}`, "200 ")
	b.Until("GET /v1/topics/part/records", `"{\"id\":4}"`)
}
