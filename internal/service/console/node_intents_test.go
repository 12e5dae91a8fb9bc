package console_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/console"
)

func TestConsoleDrainsAndRemovesNodes(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t, "auto.replica.rebalance.enable=false", "broker.rack=a")
	b.Want("POST /v1/topics", `{"name":"t","partitions":1}`, "200")
	b.Want("PUT /v1/nodes/0/drain", "", "409", "cannot_drain", "t-0")
	b.Want("GET /v1/what-if?rack=a", "", `"safe":false`, "loses its majority", "Reads and writes stop", "t-0")
	b.Want("GET /v1/what-if?rack=z", "", "404")
	b.Want("GET /v1/what-if", "", "400")
	second := apptest.Start(t, host.Config{FS: vfs.NewMemory(), Dir: "/data",
		Static: config.Static{"listeners": "127.0.0.1:0", "join": b.Daemon.Addresses()[0].String()}})
	b.Until("GET /v1/nodes/1", `"state":"serving"`)
	if f := apptest.Fetch[console.Forecast](b, "GET /v1/what-if?node=1", ""); !f.Safe {
		t.Errorf("the loss of an empty observer is not safe: %+v", f)
	}

	b.Want("PUT /v1/nodes/0/drain?dry_run=true", "", "to node 1", "gregor cluster drain 0")
	b.Want("PUT /v1/nodes/0/drain", "", "200")
	b.Until("GET /v1/topics/t/partitions", `"replicas":[1]`)
	b.Until("GET /v1/nodes/0", `"drained":true`)
	b.Want("GET /v1/nodes", "", `"one_replica":[]`)
	b.Until("GET /metrics", "gregor_cluster_drained_nodes 1")
	b.Until("GET /metrics", `gregor_cluster_moves_started_total{reason="drain"} 1`)
	b.Want("DELETE /v1/nodes/0/drain", "", "200")
	b.Until("GET /v1/nodes/0", `"drained":false`)

	b.Want("POST /v1/topics", `{"name":"u","partitions":1,"replicas":1}`, "200")
	b.Want("PUT /v1/topics/u/partitions/0/replicas", `{"nodes":[0]}`, "200")
	b.Until("GET /v1/topics/u/partitions", `"replicas":[0]`)
	if err := second.Close(); err != nil {
		t.Fatal(err)
	}
	b.Until("GET /v1/nodes/1", `"state":"fenced"`)
	var stuck kadm.AlterPartitionAssignmentsReq
	stuck.Assign("u", 0, []int32{1})
	if _, err := kadm.NewClient(b.Kafka()).AlterPartitionAssignments(t.Context(), stuck); err != nil {
		t.Fatal(err)
	}
	b.Until("GET /v1/nodes", `{"topic":"u","partition":0,"adding":[1],"removing":[0],"reason":"user"`)
	b.Until("GET /v1/topics/u/moves", `"reason":"user"`)
	b.Until("GET /metrics", `gregor_cluster_moving_partitions{reason="user"} 1`)

	b.Want("DELETE /v1/nodes/1?dry_run=true", "", "409", "only copy of 1 partition (t-0)")
	b.Want("DELETE /v1/nodes/1", "", "409", "only copy")
	b.Want("DELETE /v1/nodes/1?discard_data=true", "", "200", "--discard-data", "t-0")
	b.Until("GET /v1/problems", "Node 1 was removed")
}

func TestConsoleAuditsMaintenance(t *testing.T) {
	t.Parallel()
	stranger, admin := apptest.StartSecureConsole(t)
	ann := stranger.LogIn("ann", "secret")
	ann.Want("PUT /v1/nodes/0/maintenance?dry_run=true", `{"for":"3h"}`, "403")
	ann.Want("PUT /v1/nodes/0/drain?dry_run=true", "", "403")
	ann.Want("GET /v1/what-if?node=0", "", "403")
	admin.Want("PUT /v1/nodes/0/maintenance?dry_run=true", `{"for":"31d"}`, "400", "30 days")
	admin.Want("PUT /v1/nodes/0/maintenance", `{"for":"3h"}`, "200", "not safe to stop node 0")
	admin.Until("GET /v1/nodes/0", `"maintenance_until":"2`)
	admin.Until("GET /metrics", "gregor_cluster_maintenance_nodes 1")
	admin.Want("DELETE /v1/nodes/0/maintenance", "", "200")
	admin.Until("GET /v1/nodes/0", `"maintenance_until":null`)
	admin.Want("GET /v1/audit", "", "admin began the maintenance of node 0 for 3 hours", "admin ended the maintenance of node 0")
}
