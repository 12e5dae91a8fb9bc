package console_test

import (
	"context"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/app/web"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/internal/sql/connector"
)

// quotingSink rejects each record as a database does: with an error that quotes the value.
type quotingSink struct{ retries bool }

func (s quotingSink) Put(_ context.Context, records []*connect.Record) error {
	if len(records) == 0 {
		return nil
	}
	err := fmt.Errorf("invalid input syntax for type integer: %q", records[0].Value)
	if s.retries {
		return &connect.RetryError{Err: err}
	}
	return err
}

func (quotingSink) Close() error { return nil }

// startSecureWithSinks returns a browser without a login, the admin's session, and a program with the admin's password.
func startSecureWithSinks(t *testing.T, settings ...string) (stranger, admin, program *apptest.Browser) {
	c := apptest.Secure(t, "")
	c.Static["group.initial.rebalance.delay.ms"] = "0"
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		c.Static[name] = value
	}
	quoting := &connect.Plugin{Class: "Quoting", Sink: func(_ context.Context, c connect.Config) (connect.Sink, error) {
		return quotingSink{retries: c["retries"] != ""}, nil
	}}
	d := apptest.StartWeb(t, c, web.Config{Connectors: []*connect.Plugin{quoting, connector.Plugin("test", 1<<30)}})
	password := apptest.AdminLogin(t, d).SASL.Password
	stranger = &apptest.Browser{T: t, Daemon: d, Client: apptest.WebClient(t, d)}
	return stranger, stranger.LogIn(host.AdminUser, password), stranger.With("Authorization", basicLogin(host.AdminUser, password))
}

func createSink(b *apptest.Browser, name, topic string, more map[string]string) {
	b.T.Helper()
	more["connector.class"] = "Quoting"
	more["topics"] = topic
	more["value.converter"] = "StringConverter"
	b.Want("PUT /connect/connectors/"+name+"/config", jsonOf(more), "201 ")
}

// wantHidden checks that the response has the parts, and lacks the hidden text.
func wantHidden(b *apptest.Browser, request string, parts ...string) {
	b.T.Helper()
	if got := b.Want(request, "", parts...); strings.Contains(got, hidden) {
		b.T.Errorf("%s shows the hidden text: %s", request, got)
	}
}

func TestErrorsOfConnectorsNeedAlter(t *testing.T) {
	t.Parallel()
	stranger, admin, _ := startSecureWithSinks(t)
	admin.Want("POST /v1/users", `{"name":"ann","password":"secret"}`, "200 ")
	admin.Want("PUT /v1/roles/monitor/members/ann", "", "200 ")
	ann := stranger.LogIn("ann", "secret")
	fillWith(admin, "payroll", hidden)
	createSink(admin, "fails", "payroll", map[string]string{})
	createSink(admin, "retries", "payroll", map[string]string{"retries": "true"})
	admin.Until("GET /connect/connectors/fails/status", hidden)
	admin.Until("GET /connect/connectors/retries/status", hidden)
	admin.Until("GET /v1/problems", "connector_failed")
	admin.Until("GET /v1/problems", "connector_outage")
	admin.Want("GET /v1/problems", "", hidden)

	statuses := []string{"/fails/status", "/fails/status?expand=check", "/fails/tasks/0/status", "/retries/status", "?expand=status"}
	for _, path := range statuses {
		wantHidden(ann, "GET /connect/connectors"+path, "200 ", "Alter permission")
	}
	wantHidden(ann, "GET /v1/problems", "connector_failed", "connector_outage", "Alter permission")
	for _, path := range []string{"/v1/cluster", "/v1/flow", "/v1/changes", "/metrics"} {
		wantHidden(ann, "GET "+path, "200 ")
	}
	if audit := admin.Text("GET /v1/audit", ""); strings.Contains(audit, "ann was denied") {
		t.Errorf("reading a status counts as a denial: %s", audit)
	}

	login := apptest.AdminLogin(t, admin.Daemon)
	if got := connectorsOverKafka(t, login); !strings.Contains(got, hidden) {
		t.Errorf("the admin gets %s", got)
	}
	login.SASL.User, login.SASL.Password = "ann", "secret"
	if got := connectorsOverKafka(t, login); strings.Contains(got, hidden) || !strings.Contains(got, "FAILED") {
		t.Errorf("ann gets %s", got)
	}
}

func TestConsoleHidesTheSecretsOfConnectors(t *testing.T) {
	t.Parallel()
	_, admin, program := startSecureWithSinks(t)
	fillWith(admin, "t")
	createSink(admin, "s", "t", map[string]string{"connection.password": hidden, "url": "https://ann:" + hidden + "@db", "x-api": hidden})
	program.Until("GET /rest/v1/topics/_connect-configs/records?until=latest", "task-s-0")
	program.Want("GET /rest/v1/topics/_connect-configs/records?until=latest", "", hidden)
	check := func() {
		t.Helper()
		const topic = "GET /v1/topics/_connect-configs/"
		wantHidden(admin, topic+"records", "connection.password", "task-s-0")
		wantHidden(admin, "GET /rest/v1/topics/_connect-configs/records?until=latest", "connection.password")
		for _, path := range []string{"records/0/1", "records/0/1/value", "download", "download?format=csv", "columns"} {
			wantHidden(admin, topic+path)
		}
		if keys, _ := admin.Search("_connect-configs", "q="+hidden); keys != "" {
			t.Errorf("a search for the password finds %s", keys)
		}
		for _, columns := range []string{"*", "_value", "properties", "properties.url"} {
			if a := ask(admin, "SELECT "+columns+` FROM "_connect-configs"`); strings.Contains(a.raw, hidden) {
				t.Errorf("%s: %s", columns, a.raw)
			}
		}
		admin.Want("POST /v1/topics/_connect-configs/replay", `{"topic":"t"}`, "409 ")
		change(admin, `CREATE TABLE c AS SELECT * FROM "_connect-configs"`, "masked")
	}
	check()
	admin.Want("POST /v1/roles", `{"name":"unmasked"}`, "200 ")
	admin.Want("PUT /v1/roles/unmasked/members/admin", "", "200 ")
	check()
}

func TestMasksApplyToASessionAtTheGateway(t *testing.T) {
	t.Parallel()
	_, admin, program := startSecureWithSinks(t, "console.mask=payments:value.card,ids:key")
	for _, topic := range []string{"payments", "ids"} {
		admin.Want("POST /v1/topics", `{"name":"`+topic+`","config":{"key.index.enable":"true","retention.ms":"-1"}}`, "200 ")
	}
	value := jsonOf(`{"id":"seen","card":"` + hidden + `"}`)
	admin.Want("POST /v1/topics/payments/records", `{"key":{"text":"k"},"value":{"text":`+value+`}}`, "200 ")
	const records = "GET /rest/v1/topics/payments/records?"
	for _, query := range []string{"until=latest", "until=latest&format=text", "key=k"} {
		wantHidden(admin, records+query, "seen", "•••")
		program.Want(records+query, "", hidden)
	}
	if got := admin.Text(records+"until=latest&q="+hidden, ""); strings.Contains(got, "seen") {
		t.Errorf("a filter tests a guess: %s", got)
	}
	admin.Want("GET /rest/v1/topics/ids/records?key=guess", "", "403 ", "masked")
	const v2 = "application/vnd.kafka.v2+json"
	admin.With("Content-Type", v2).Want("POST /rest/consumers/g", `{"name":"c"}`, "403 ", "masks")
	program.With("Content-Type", v2).Want("POST /rest/consumers/g", `{"name":"c"}`, "200 ")
	admin.With("Accept", v2).Want("GET /rest/consumers/g/instances/c/records", "", "403 ", "masks")

	admin.Want("POST /v1/roles", `{"name":"unmasked"}`, "200 ")
	admin.Want("PUT /v1/roles/unmasked/members/admin", "", "200 ")
	admin.Want(records+"until=latest", "", hidden)
}

func TestSessionGetsNoHiddenMessagesFromTheGateway(t *testing.T) {
	t.Parallel()
	_, admin, program := startSecureWithSinks(t, "console.messages=off")
	fillWith(admin, "t")
	program.With("Content-Type", "application/json").Want("POST /rest/v1/topics/t/records", `{"value":"`+hidden+`"}`, "200 ")
	program.Want("GET /rest/v1/topics/t/records?until=latest", "", hidden)
	wantHidden(admin, "GET /rest/v1/topics/t/records?until=latest", "•••")
}

func TestMasksFollowTheCopiesThatQueriesMake(t *testing.T) {
	t.Parallel()
	b := startOpenWithQueries(t, config.Static{"console.mask": "payments:value.card.number"})
	fillWith(b, "payments", `{"id":"seen","card":{"number":"`+hidden+`","brand":"visa"}}`)
	for _, q := range [][2]string{
		{"copy", "SELECT * FROM payments"},
		{"again", "SELECT * FROM copy WHERE id <> ''"},
		{"renamed", "SELECT id, card AS c, card.number AS n FROM payments"},
		{"nested", "SELECT * FROM (SELECT id, card.number AS n FROM payments)"},
		{"joined", "SELECT id, card FROM payments UNION ALL SELECT id, c FROM renamed"},
		{"counted", "SELECT card.number AS n, id, COUNT(*) AS c FROM payments GROUP BY card.number, id"},
	} {
		options := map[string]string{"connector.class": "SQL", "sql": "CREATE TABLE " + q[0] + " AS " + q[1]}
		b.Want("PUT /connect/connectors/"+q[0]+"/config", jsonOf(options), "201 ")
		b.Until("GET /v1/topics/"+q[0]+"/records", "seen")
		if showsHidden(b, q[0]) {
			t.Errorf("the console shows a masked value in the results of %s", q[1])
		}
	}
	b.Want("GET /v1/topics/copy/records", "", "visa")
	wantRows(b, "SELECT card.brand FROM again", "visa")
	if a := ask(b, "SELECT card.number FROM again"); strings.Contains(a.raw, hidden) || !strings.Contains(a.raw, "masked") {
		t.Errorf("SQL: %s", a.raw)
	}
	b.Want("POST /v1/topics/copy/replay", `{"topic":"payments"}`, "masked")
}

func TestMasksFollowWhatQueriesCompute(t *testing.T) {
	t.Parallel()
	b := startOpenWithQueries(t, config.Static{"console.mask": "pay:value.card"})
	fillWith(b, "pay", `{"id":"seen","n":1,"card":"`+hidden+`"}`)
	for _, q := range [][2]string{
		{"whole", "SELECT id, _value AS x FROM pay"},
		{"built", "SELECT id, ROW(card, id) AS x, ARRAY[card] AS y, MAP['c', card] AS z FROM pay"},
		{"converted", "SELECT id, CAST(card AS STRING) AS x, CASE WHEN n > 0 THEN card END AS y, LOWER(card) AS z FROM pay"},
		{"gathered", "SELECT id, MAX(card) AS x, LAST_VALUE(card) AS y, ARRAY_AGG(card) AS z, COUNT(card) AS c FROM pay GROUP BY id"},
		{"keyed", "SELECT LOWER(card) AS x, MAX(id) AS id FROM pay GROUP BY LOWER(card)"},
		{"unnested", "SELECT id, x FROM pay CROSS JOIN UNNEST(ARRAY[card]) AS u (x)"},
	} {
		options := map[string]string{"connector.class": "SQL", "sql": "CREATE TABLE " + q[0] + " AS " + q[1]}
		b.Want("PUT /connect/connectors/"+q[0]+"/config", jsonOf(options), "201 ")
		b.Until("GET /v1/topics/"+q[0]+"/records", "seen")
		if showsHidden(b, q[0]) {
			t.Errorf("the console shows a masked value in the results of %s", q[1])
		}
		if a := ask(b, "SELECT x FROM "+q[0]); !strings.Contains(a.raw, "masked") {
			t.Errorf("SQL reads x in the results of %s: %s", q[1], a.raw)
		}
	}
	wantRows(b, "SELECT c FROM gathered", "1")
}

func TestMasksFollowTheDeadLettersOfSinksAndBrokers(t *testing.T) {
	t.Parallel()
	_, admin, _ := startSecureWithSinks(t, "console.mask=payments:value")
	fillWith(admin, "payments", "no JSON, but "+hidden)
	admin.Want("PUT /connect/connectors/s/config", jsonOf(map[string]string{"connector.class": "Quoting", "topics": "payments",
		"value.converter": "JsonConverter", "errors.tolerance": "all", "errors.deadletterqueue.topic.name": "letters"}), "201 ")
	admin.Until("GET /v1/topics/letters/records", `"offset":"0"`)
	wantHidden(admin, "GET /v1/topics/letters/records", "•••")

	fillWith(admin, "dlq")
	client := admin.Kafka(apptest.AsAdmin(t, admin.Daemon)...)
	for _, name := range []string{"__dlq.errors.topic", "__connect.errors.topic"} {
		letter := &kgo.Record{Topic: "dlq", Value: []byte(hidden), Headers: []kgo.RecordHeader{{Key: name, Value: []byte("payments")}}}
		if err := client.ProduceSync(t.Context(), letter).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	wantHidden(admin, "GET /v1/topics/dlq/records", "•••")
}

func basicLogin(user, password string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
}

// connectorsOverKafka returns the states of the connectors as "gregor status" gets them.
func connectorsOverKafka(t *testing.T, login kit.Connection) string {
	t.Helper()
	options, err := login.Options()
	if err != nil {
		t.Fatal(err)
	}
	client, err := kgo.NewClient(options...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	connectors, err := admin.New(client, time.Minute).Groups.Connectors(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return jsonOf(connectors)
}
