package builtin_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/app/builtin"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/internal/connect/worker"
	"github.com/gregorhq/gregor/test/harness"
)

// succeeds is what put and call return without an error.
const succeeds = "<nil>"

// call sends a request about a connector, and returns its error as text.
func (p prober) call(method, path string, body any) string {
	return fmt.Sprint(workertest.Call(method, p.url+"/connectors/"+path, body, nil))
}

// put creates or replaces a connector.
func (p prober) put(name, line string) string {
	return p.call("PUT", name+"/config", configOf(line+" name="+name))
}

func wantPart(t *testing.T, got, part string) {
	t.Helper()
	if !strings.Contains(got, part) {
		t.Fatalf("got %q, want %q", got, part)
	}
}

func TestTakenSlotIsRefusedWithoutADatabase(t *testing.T) {
	t.Parallel()
	var provided atomic.Value
	provided.Store("own")
	var p prober
	p.url, _ = workertest.StartWith(t, gregortest.Start(t).Addr(), func(o *worker.Options) {
		o.Plugins = builtin.Plugins("4.4.0", 1<<30, 1<<30)
		o.Providers = map[string]func(path, key string) (string, error){
			"test": func(string, string) (string, error) { return provided.Load().(string), nil },
		}
	})
	source := onPort(withSystem[0], harness.Port())
	wantPart(t, p.put("first", source), succeeds)
	wantPart(t, p.put("second", source), "the connector first uses this replication slot")
	wantPart(t, p.put("second", source+" slot.name=debezium"), "set slot.name to another name")
	p.want(t, source, "invalid: ", "the connector first uses")
	wantPart(t, p.put("once", source+" snapshot.mode=initial_only"), succeeds)
	wantPart(t, p.put("elsewhere", source+" database.dbname=other"), succeeds)
	wantPart(t, p.put("elsewhere", source), "the connector first uses")

	twin := source + " slot.name=${test:slot}"
	wantPart(t, p.put("twin", twin), succeeds)
	provided.Store("debezium") // two stored connectors now share the slot
	wantPart(t, p.put("twin", twin), succeeds)
	wantPart(t, p.put("first", source+" table.include.list=public.t"), succeeds)
	wantPart(t, p.call("DELETE", "twin/with-slot", nil), "the connector first uses the replication slot ${test:slot} too")
}

func TestHiddenSecretIsNotStored(t *testing.T) {
	t.Parallel()
	const refusal = "the dots stand for a hidden secret"
	p := startProber(t)
	source := onPort(withSystem[0], harness.Port())
	wantPart(t, p.put("shop", source+" database.password=•••"), refusal)
	wantPart(t, p.put("shop", source+" database.password=secret unavailable.value.placeholder=•••"), succeeds)
	wantPart(t, p.put("shop", source+" database.password=•••"), refusal)
	wantPart(t, p.call("PATCH", "shop/config", map[string]string{"database.password": "•••"}), refusal)
	wantPart(t, p.put("sink", "JdbcSinkConnector topics=t connection.url=jdbc:postgresql://127.0.0.1:1/d?password=•••"), refusal)
	wantPart(t, p.put("sink", "RedisSinkConnector topics=t redis.uri=redis://u:•••@127.0.0.1:1"), refusal)
	var stored map[string]string
	if err := workertest.Call("GET", p.url+"/connectors/shop/config", nil, &stored); err != nil || stored["database.password"] != "secret" {
		t.Errorf("got %v, %v", stored, err)
	}
}
