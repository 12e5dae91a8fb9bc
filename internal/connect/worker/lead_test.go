package worker_test

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The records of both requests are in one transaction, so the leader reads them together.
func TestConnectorThatIsResumedAtOnceGetsItsTasks(t *testing.T) {
	g := newGapTest(t)
	g.produce(g.client(), 0, 1)
	g.configure(`"topics":"t"`)
	g.committed(1)

	_, config := g.call("GET", "/connectors/sink/config", "")
	client := g.client(kgo.TransactionalID("requests"))
	g.must(nil, client.BeginTransaction())
	for _, record := range [][2]string{
		{"target-state-sink", `{"state":"PAUSED","state.v2":"STOPPED"}`}, {"commit-sink", `{"tasks":0}`},
		{"target-state-sink", `{"state":"STARTED","state.v2":"STARTED"}`}, {"connector-sink", fmt.Sprintf(`{"properties":%s}`, config)},
		{"connector-last", `{"properties":{"name":"last"}}`},
	} {
		g.must(client.ProduceSync(t.Context(), &kgo.Record{Topic: "connect-configs", Key: []byte(record[0]), Value: []byte(record[1])}).First())
	}
	g.must(nil, client.EndTransaction(t.Context(), kgo.TryCommit))
	g.until("GET", "/connectors", "", `"last"`)

	g.until("GET", "/connectors/sink", "", `"tasks":[{`)
	g.produce(g.client(), 1, 2)
	g.committed(2)
}
