package console_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/service/console"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/test/harness/bubble"
)

// startEndless returns the response to a query that runs until the response is closed.
func startEndless(b *apptest.Browser, topic string) (io.Closer, *bufio.Reader) {
	b.T.Helper()
	response := b.Open("POST /v1/sql", queryBody("SELECT * FROM "+topic+" EMIT CHANGES", ""))
	lines := bufio.NewReader(response.Body)
	readUntil(b.T, lines, `"columns"`)
	return response.Body, lines
}

func readUntil(t *testing.T, lines *bufio.Reader, part string) {
	t.Helper()
	for {
		line, err := lines.ReadString('\n')
		if strings.Contains(line, part) {
			return
		} else if err != nil || strings.Contains(line, `"error"`) {
			t.Fatalf("the query has ended before %s: %s %v", part, line, err)
		}
	}
}

// startUsers returns browsers for the admin, ann and bob, who may read all topics.
func startUsers(t *testing.T) (admin, ann, bob *apptest.Browser) {
	stranger, admin := apptest.StartSecureConsole(t)
	admin.Want("POST /v1/users", `{"name":"bob","password":"secret"}`, "200 ")
	for _, user := range []string{"ann", "bob"} {
		admin.Want("POST /v1/access/allow", `{"principal":"User:`+user+`","consume":["*"]}`, "200 ")
	}
	return admin, stranger.LogIn("ann", "secret"), stranger.LogIn("bob", "secret")
}

func TestQueriesAreLimitedAndEndAtADisconnect(t *testing.T) {
	t.Parallel()
	admin, ann, bob := startUsers(t)
	fillWith(admin, "t", `{"id":1}`)
	anns, _ := startEndless(ann, "t")
	ann.Want("POST /v1/sql", queryBody("SELECT 1", ""), "429 ", "each user may have one")
	_, bobs := startEndless(bob, "t")
	admin.Want("POST /v1/sql", queryBody("SELECT 1", ""), "429 ", "other users have 2 queries running")
	admin.Want("GET /metrics", "", "gregor_console_queries 2", `{outcome="refused"} 2`)

	_ = anns.Close()
	admin.Until("GET /metrics", "gregor_console_queries 1")
	admin.Want("GET /metrics", "", `{outcome="cancelled"} 1`)
	wantRows(ann, "SELECT id FROM t", "1")

	admin.Want("POST /v1/users", `{"name":"bob","password":"changed","replace":true}`, "200 ")
	readUntil(t, bobs, "login_required")
}

func TestGreedyQueriesHarmNobody(t *testing.T) {
	t.Parallel()
	admin, ann, bob := startUsers(t)
	fillWith(admin, "live", `{"id":0}`)
	fillWith(admin, "many")
	fillWith(admin, "huge", `{"n":1e999999999}`)
	producer := admin.Kafka(apptest.AsAdmin(t, admin.Daemon)...)
	var records []*kgo.Record
	for i := range 20_000 {
		records = append(records, &kgo.Record{Topic: "many", Value: fmt.Appendf(nil, `{"id":%d,"s":"%s"}`, i, strings.Repeat("x", 50))})
	}
	if err := producer.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	producing, stop := context.WithCancel(t.Context())
	var background sync.WaitGroup
	defer background.Wait()
	defer stop()
	background.Go(func() {
		for producing.Err() == nil {
			if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "many", Value: []byte(`{"id":0,"s":"x"}`)}).FirstErr(); err != nil {
				t.Errorf("the producer has failed: %v", err)
				return
			}
		}
	})
	_, bobs := startEndless(bob, "live")

	const longer = "REPLACE(%s, 'x', s)"
	kilobytes := fmt.Sprintf(longer, "s")
	megabytes := fmt.Sprintf(longer, fmt.Sprintf(longer, kilobytes))
	hop := "SELECT id, COUNT(*) FROM HOP(TABLE many, DESCRIPTOR(_timestamp), INTERVAL '0.001' SECOND, INTERVAL %s) GROUP BY id, window_start, window_end"
	for i, c := range []struct{ sql, code, part string }{
		{"SELECT COUNT(*) FROM many GROUP BY id, " + kilobytes, "query_memory", "GROUP BY"},
		{"SELECT id, " + kilobytes + " FROM many ORDER BY id", "query_memory", "--memory"},
		{"SELECT " + fmt.Sprintf(longer, megabytes) + " FROM many", "invalid_sql", "MiB of text"},
		{"CREATE TEMPORARY TABLE many (m AS " + megabytes + "); SELECT CONCAT(m" + strings.Repeat(", m", 200) + ") FROM many", "invalid_sql", "MiB of text"},
		{"SELECT CAST('1e999999999' AS DECIMAL) + id FROM many", "invalid_sql", ""},
		{"SELECT n + 1 FROM huge", "invalid_sql", "digits"},
		{fmt.Sprintf(hop, "'1' DAY"), "invalid_sql", "windows"},
		{fmt.Sprintf(hop, "'0.1' SECOND"), "query_memory", "GROUP BY"},
	} {
		wantFailure(ann, c.sql, c.code, c.part)
		admin.Want("POST /v1/topics/live/records", fmt.Sprintf(`{"value":{"text":"{\"id\":%d}"}}`, i+1), "200 ")
		readUntil(t, bobs, fmt.Sprintf(`["%d"]`, i+1))
	}
	wantRows(ann, "SELECT MAX(id) FROM many", "19999")
}

// engineFunc is an engine that has only one behaviour.
type engineFunc func(context.Context, console.QueryJob) error

func (engineFunc) Change(context.Context, console.Viewer, console.QueryChange, bool) (console.QueryChanged, error) {
	return console.QueryChanged{}, errors.ErrUnsupported
}

func (f engineFunc) Run(ctx context.Context, _ console.Viewer, job console.QueryJob, _ console.QueryOutput) error {
	return f(ctx, job)
}

func (f engineFunc) Describe(ctx context.Context, _ console.Viewer, _ string) (console.QueryTable, error) {
	return console.QueryTable{}, f(ctx, console.QueryJob{})
}

// answerWith returns the response of a console without a cluster.
func answerWith(t *testing.T, engine engineFunc, method, path string) (string, map[string]int64) {
	c := console.New(console.Options{SQL: engine, Connect: func(console.Client) kit.Connect {
		return func(...kgo.Opt) (*kgo.Client, error) {
			return kgo.NewClient(kgo.SeedBrokers("127.0.0.1:0"), kgo.DisableClientMetrics())
		}
	}})
	defer c.Close()
	r := httptest.NewRequestWithContext(t.Context(), method, "http://localhost"+path, strings.NewReader(queryBody("SELECT 1", "")))
	r.Header.Set("Content-Type", "application/json")
	w := httptest.NewRecorder()
	c.Standalone("").ServeHTTP(w, r)
	if c.Queries().Running() != 0 {
		t.Error("the query has kept its place")
	}
	return w.Body.String(), c.Queries().Ended()
}

func TestQueryEndsAtItsDeadline(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		got, ended := answerWith(t, func(ctx context.Context, job console.QueryJob) error {
			<-ctx.Done()
			return job.Pause(ctx)
		}, http.MethodPost, "/v1/sql")
		if !strings.Contains(got, `"seconds":300`) || !strings.Contains(got, "stops a query after 5 minutes") || ended["timeout"] != 1 {
			t.Errorf("%v: %s", ended, got[max(len(got)-500, 0):])
		}
	})
}

func TestPanicOfAQueryIsAnError(t *testing.T) {
	t.Parallel()
	for path, method := range map[string]string{"/v1/sql": http.MethodPost, "/v1/topics/t/columns": http.MethodGet} {
		got, _ := answerWith(t, func(context.Context, console.QueryJob) error { panic("secret") }, method, path)
		if !strings.Contains(got, "a bug in Gregor") || strings.Contains(got, "secret") {
			t.Errorf("%s: %s", path, got)
		}
	}
}
