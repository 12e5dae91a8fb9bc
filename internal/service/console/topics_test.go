package console_test

import (
	"fmt"
	"testing"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/service/console"
)

func TestTopicsShowTheirProblemsUnlessHidden(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	b.Want("POST /v1/topics", `{"name":"plain"}`, "200")
	b.Want("POST /v1/topics", `{"name":"events","config":{"key.index.enable":"true","retention.ms":"-1"}}`, "200")
	b.Want("PATCH /v1/topics/events/config", `{"config":{"retention.ms":null}}`, "200")
	b.Until("GET /v1/problems", "key_history_at_risk")
	b.Want("GET /v1/topics?q=events", "", "can lose their history")
	b.Want("GET /v1/topics/events", "", "can lose their history")
	b.Want("GET /v1/cluster", "", ` attention"`)

	wantNone := func(topic string) {
		if found := apptest.Fetch[console.TopicDetail](b, "GET /v1/topics/"+topic, "").Problems; len(found) > 0 {
			t.Errorf("%s has the problems %v", topic, found)
		}
	}
	wantNone("plain")
	for _, p := range apptest.Fetch[console.Problems](b, "GET /v1/problems", "").Items {
		b.Want("POST /v1/problems/dismiss", fmt.Sprintf(`{"id":%q,"for":"1h"}`, p.ID), "200")
	}
	b.Until("GET /v1/problems", `"dismissed":[{`)
	wantNone("events")
}

func TestOverviewCountsInternalPartitionsApart(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	b.Want("POST /v1/topics", `{"name":"plain","partitions":2}`, "200")
	b.Want("POST /registry/subjects/s/versions", `{"schema":"\"int\""}`, "200") // creates two internal topics
	b.Until("GET /v1/cluster", `"internal_partitions":51,`)
	b.Want("GET /v1/cluster", "", `"partitions":2,`)
}
