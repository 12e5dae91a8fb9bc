//go:build integration && linux

package guides

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestFraudTutorial(t *testing.T) {
	r := isolate(t, func(string) {})
	if r == nil {
		return
	}
	const page, watch = "docs/tutorials/fraud.md", "gregor consume alerts"
	r.install()
	alerts := r.fencedBlocks(page, "text")
	shows := func(alert string) func() { return func() { r.awaitTerminal(watch, alert) } }
	r.follow([]string{page}, map[string]step{
		"gregor start": {serves: true, want: serving, after: r.setPolicy},
		watch:          {serves: true},
		`gregor produce payments --key ann '{"id":"tv"`: {after: shows(alerts[0])},
		"printf":             {after: shows(alerts[1])},
		`gregor sql "RESUME`: {after: shows(alerts[2])},
		`gregor produce payments --key max '{"id":"watch"`: {after: shows(alerts[3])},
		`gregor sql "SHOW QUERIES`:                         {waits: true},
	})
	r.awaitConsole(page, "/flow", "/v1/flow", `[.boxes[].name] | contains(["limit", "velocity", "travel", "probe", "alerts"])`)

	for _, account := range []string{"bob", "eve"} {
		r.run(fmt.Sprintf(`printf '{"id":"%%s","account":"%s","cents":1,"country":"NO","at_ms":1}\n' $(seq 30) | gregor produce payments`, account), "")
		paid := time.Now()
		r.awaitTerminal(watch, strings.Replace(alerts[1], "ann", account, 1))
		r.Logf("the velocity alert for %s was seen %v after its burst", account, time.Since(paid).Round(time.Millisecond))
	}
	r.until(`gregor sql "DESCRIBE QUERY velocity"`, `lag +0\n`)
	r.run(`gregor sql "SELECT account FROM alerts WHERE rule = 'velocity' ORDER BY account"`, outputPattern("account\nann\nbob\neve\n"))
	r.run("gregor status", "healthy")
}

// installPostgres puts PostgreSQL's programs on the path. Those that refuse to run as root run as the user postgres.
func (r *reader) installPostgres() {
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin")
	if len(found) == 0 {
		r.Fatal("PostgreSQL is not installed; use make guides")
	}
	bin := found[len(found)-1]
	for _, name := range []string{"initdb", "pg_ctl"} {
		script := fmt.Sprintf("#!/bin/sh\nexec setpriv --reuid postgres --regid postgres --clear-groups %s/%s \"$@\"\n", bin, name)
		r.check(os.WriteFile(filepath.Join(r.home, name), []byte(script), 0o755))
	}
	r.run("chmod a+x ~ ~/..; chown postgres .; PATH=~:"+bin+":$PATH", "")
}

func TestPipelineTutorial(t *testing.T) {
	r := isolateInClone(t)
	if r == nil {
		return
	}
	const page = "docs/tutorials/pipeline.md"
	r.checkExcerpts(page, "orders")
	r.installPostgres()
	r.run("PATH="+filepath.Dir(os.Getenv("GREGOR_PYICEBERG"))+":$PATH", "")
	r.follow([]string{page}, map[string]step{
		"GREGOR_CONNECTOR":     {serves: true, want: serving, after: r.setPolicy},
		"bin/gregor consume":   {waits: true},
		"go run":               {serves: true, want: "customer +[12] +orders"},
		`psql -c "SELECT name`: {waits: true},
		"python3":              {waits: true},
		"bin/gregor connector create name=lake": {before: func() {
			r.run("curl localhost:8081/subjects/shop.public.orders-value/versions", `^\[1,2\]`)
			r.awaitConsole(page, "/flow", "/v1/flow", `[
				"external:source > connector:shop",
				"connector:shop > topic:shop.public.orders", "topic:shop.public.orders > group:sales",
				"connector:shop > topic:shop.public.customers", "topic:shop.public.customers > group:sales",
				"group:sales > topic:customer-totals", "topic:customer-totals > connector:report",
				"connector:report > external:sink"
			] - [.arrows[] | "\(.from) > \(.to)" | gsub(":[0-9a-f]{12}"; "")] == [] and
			[.boxes[] | select(.kind == "consumer").name] == ["gregor", "kgo"]`)
		}},
	})
}

func TestDashboardTutorial(t *testing.T) {
	r := isolate(t, func(string) {})
	if r == nil {
		return
	}
	r.install()
	r.installPostgres()
	r.follow([]string{"docs/tutorials/dashboard.md"}, map[string]step{
		"gregor start":                 {serves: true, want: serving, after: r.setPolicy},
		`gregor sql "SELECT`:           {waits: true},
		"psql reports":                 {waits: true},
		"gregor connector delete shop": {before: func() { r.run("gregor status", "healthy") }},
	})
}

func TestEventSourcingTutorial(t *testing.T) {
	r := isolateInClone(t)
	if r == nil {
		return
	}
	const page = "docs/tutorials/event-sourcing.md"
	const service, history, reset = "go run", "bin/gregor consume", "bin/gregor streams reset"
	r.checkExcerpts(page, "eventsourcing")
	r.follow([]string{page}, map[string]step{
		"make run": {serves: true, want: serving, after: r.setPolicy},
		service:    {serves: true},
		history:    {want: r.printedExcept(page, history, `atm-\d`)},
		reset:      {before: func() { r.stop(service, syscall.SIGINT) }},

		"curl localhost:8080/accounts/ann\n": {waits: true},
	})
	r.awaitConsole(page, "/topics/events?key=ann", "/v1/topics/events/records?key=ann",
		`[.records[].value.text | fromjson.kind] == ["refused", "refused", "withdrawn", "withdrawn", "deposited", "opened"]`)
	r.until("curl 'localhost:9464/v1/topics/events/records?key=account-07'", "opened")
}

func TestPagesWithGoPrograms(t *testing.T) {
	r := isolateInClone(t)
	if r == nil {
		return
	}
	pages := []string{"docs/use/transactions.md", "docs/use/avro.md", "docs/use/joins.md", "docs/use/bad-records.md"}
	for _, page := range pages {
		r.savePrograms(page)
	}
	r.open("node", "make run", serving)
	r.follow(pages, map[string]step{
		// A commit returns before its markers are in the partitions.
		"bin/gregor consume transfers": {waits: true},
		"bin/gregor consume receipts":  {waits: true},

		"go run join.go":                {serves: true},
		"go run double.go numbers-dead": {serves: true},
	})
}
