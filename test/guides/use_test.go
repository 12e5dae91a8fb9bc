//go:build integration && linux

package guides

import (
	"syscall"
	"testing"
)

func TestIntegrationGuide(t *testing.T) {
	r := isolate(t, func(string) {})
	if r == nil {
		return
	}
	r.install()
	r.env = append(r.env, "PGHOST=localhost", "PGUSER=gregor")
	const node, secure = "gregor start\n", "gregor start --secure"
	pages := []string{"docs/use/schemas.md", "docs/use/connectors/example.md", "docs/use/connectors/mirror.md", "docs/use/http.md"}
	r.follow(pages, map[string]step{
		node:                         {serves: true, want: serving},
		"gregor schema check":        {want: "compatible"},
		"gregor consume orders --de": {want: `\{"id":7\}`},
		"gregor consume shipments.":  {want: "no schema.*__connect.errors.exception.message"},
		"gregor connector create name=shop": {before: r.startShop, after: func() {
			r.until("gregor consume shop.public.orders --decode schema -e", "chair.*table")
		}},
		"psql": {after: func() {
			r.until("gregor consume shop.public.orders --decode schema -e", `19\.95.*a gift`)
			r.until("gregor connector status lake", "is running")
		}},
		"gregor connector create name=old": {before: func() {
			r.open("old", "gregor start --data-dir old --listen 127.0.0.2:9092 --http off", serving)
			r.run("seq 3000 | gregor produce invoices --create -b old:9092", "")
		}},
		"gregor connector offsets old":                           {waits: true, want: `invoices +lag=0.*\n0 records remain to be copied`},
		"gregor connector delete old":                            {after: func() { r.run("gregor consume invoices -e | wc -l", "3000") }},
		"curl 'localhost:8082/v1/topics/visits/records?until":    {want: `"key":"ann","value":\{"page":7\}`},
		"curl localhost:8082/v3/clusters/$ID/topics/payments/re": {want: `"error_code":200`},
		"curl localhost:8082/consumers/billing/instances/one/re": {waits: true, want: `"amount":5`},
		secure: {serves: true, want: serving, before: func() { r.stop(node, syscall.SIGINT) }},
		"curl --cacert ann/ca.pem -u \"$LOGIN\" https": {want: `^\[\]`},
	})
}
