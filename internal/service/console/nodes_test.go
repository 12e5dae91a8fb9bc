package console_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/console"
)

func TestConsoleChangesReplicas(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t, "auto.replica.rebalance.enable=false")
	b.Want("POST /v1/topics", `{"name":"t","partitions":1}`, "200")
	b.Want("POST /v1/topics/t/records", `{"value":{"text":"kept"}}`, "200")
	b.Want("PUT /v1/topics/t/replicas", `{"replicas":2}`, "400", `"field":"replicas"`, "but the cluster has 1")
	b.Want("PUT /v1/topics/t/replicas", `{}`, "400", "from 1 to")
	second := apptest.Start(t, host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{"listeners": "127.0.0.1:0", "auto.replica.rebalance.enable": "false",
		"join": b.Daemon.Addresses()[0].String()}})
	b.Until("GET /v1/nodes/1", `"state":"serving"`)
	b.Until("GET /v1/nodes", `"one_replica":["t"`)
	for nodes, want := range map[string]string{"[]": "at least one", "[0,0]": "twice", "[7]": "no node 7"} {
		b.Want("PUT /v1/topics/t/partitions/0/replicas", `{"nodes":`+nodes+`}`, "400", want)
	}
	b.Want("PUT /v1/topics/t/partitions/1/replicas", `{"nodes":[0]}`, "404")
	b.Want("PUT /v1/topics/t/partitions/0/replicas?dry_run=true", `{"nodes":[1]}`, "gregor partition move t:0 --to 1", "With one replica")
	b.Want("GET /v1/topics/t/moves", "", `"items":[]`)
	b.Want("PUT /v1/topics/t/partitions/0/replicas", `{"nodes":[0,1]}`, "200")
	b.Until("GET /v1/topics/t/partitions", `"in_sync":[0,1]`)
	b.Until("GET /v1/topics/t/moves", `"items":[]`)
	b.Want("PUT /v1/topics/t/partitions/0/replicas", `{"nodes":[0]}`, "200")
	b.Until("GET /v1/topics/t/partitions", `"replicas":[0]`)

	if err := second.Close(); err != nil {
		t.Fatal(err)
	}
	b.Until("GET /v1/nodes/1", `"state":"fenced"`)
	b.Want("PUT /v1/topics/t/partitions/0/replicas", `{"nodes":[1]}`, "400", "node 1 is down")
	b.Want("GET /v1/nodes/1/config", "", "409", "node_down")
	var stuck kadm.AlterPartitionAssignmentsReq
	stuck.Assign("t", 0, []int32{1})
	if _, err := kadm.NewClient(b.Kafka()).AlterPartitionAssignments(t.Context(), stuck); err != nil {
		t.Fatal(err)
	}
	b.Want("GET /v1/topics/t/moves", "", `{"partition":0,"adding":[1],"removing":[0],"copied":null`)
	b.Want("DELETE /v1/topics/t/moves", "", "1 partition goes back", "gregor partition cancel t")
	b.Want("GET /v1/topics/t/moves", "", `"items":[]`)
	b.Until("GET /v1/topics/t/records/0/0", "kept")
}

func TestConsoleChangesNodeConfigs(t *testing.T) {
	t.Parallel()
	w := apptest.StartConsole(t, "delegation.token.secret.key=hunter2")
	setting := func(key string) console.Setting {
		items := apptest.Fetch[console.List[console.Setting]](w, "GET /v1/nodes/0/config", "").Items
		return items[slices.IndexFunc(items, func(s console.Setting) bool { return s.Key == key })]
	}
	if s := setting("delegation.token.secret.key"); !s.Secret || s.Value != nil || s.Source != "start" || !setting("node.id").ReadOnly {
		t.Errorf("the password is %+v, and node.id is %+v", s, setting("node.id"))
	}
	for _, got := range []string{w.Text("GET /v1/nodes/0/config", ""),
		w.Want("PATCH /v1/nodes/0/config?dry_run=true", `{"config":{"plugin.token":"hunter2"}}`, "200", "plugin.token=VALUE")} {
		if strings.Contains(got, "hunter2") {
			t.Errorf("a secret is shown: %.500s", got)
		}
	}
	const key = "log.retention.ms"
	w.Want("PATCH /v1/nodes/0/config", `{"config":{"node.id":"5"}}`, "400", "dynamically")
	w.Want("PATCH /v1/nodes/0/config", `{"config":{"`+key+`":"3600000"}}`, "gregor config set --broker 0 "+key+"=3600000")
	w.Until("GET /v1/nodes/0/config", `"text":"1 hour","default":"604800000","set":true,"source":"broker"`)
	w.Want("PATCH /v1/cluster/config", `{"config":{"`+key+`":"10800000"}}`, "config set --broker-defaults", "does not affect node 0")
	w.Want("PATCH /v1/nodes/0/config", `{"config":{"`+key+`":null}}`, "gregor config unset --broker 0 "+key)
	w.Until("GET /v1/nodes/0/config", `"text":"3 hours","default":"604800000","set":false,"source":"broker-defaults"`)
}
