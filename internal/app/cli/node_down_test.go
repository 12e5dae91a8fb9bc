package cli

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/service/admin"
)

func TestWhatAStoppedNodeHoldsIsNotReportedAsAbsent(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	var nodes []*daemon.Daemon
	for i := range 3 {
		c := host.Config{FS: vfs.NewMemory(), Dir: "/data",
			Static: map[string]string{"listeners": "127.0.0.1:0", "offsets.topic.num.partitions": "1", "auto.replica.rebalance.enable": "false"}}
		if i > 0 {
			c.Static["join"] = nodes[0].Addresses()[0].String()
		}
		nodes = append(nodes, apptest.StartHTTP(t, c))
	}
	until := func(line string, status int, part string) {
		t.Helper()
		args := append(strings.Fields(line), "-b", nodes[0].Addresses()[0].String())
		sh.within(time.Minute, func(r result) bool { return r.status == status && strings.Contains(r.text(), part) }, args...)
	}
	b := &apptest.Browser{T: t, Daemon: nodes[0], Client: new(http.Client)}
	until("status", 0, "healthy")
	until("topic create u -p 1 -r 3", 0, "")
	commits := map[admin.TopicPartition]admin.Commit{{Topic: "u"}: {}}
	if err := admin.New(b.Kafka(), time.Minute).Groups.Commit(t.Context(), "readers", commits); err != nil {
		t.Fatal(err)
	}
	until("partition move __consumer_offsets --to 2 --wait", 0, "")
	until("group list", 0, "readers")
	if err := nodes[2].Close(); err != nil {
		t.Fatal(err)
	}
	until("status", 1, "fenced")
	until("status", 1, "groups      unknown")
	until("group list -o json", 4, "no coordinator")
	until("group list --lag", 4, "no coordinator")
	until("group list -o json --allow-unchecked", 0, "[]")
	until("partition repair", 4, "node 2 is down")
	until("topic adopt", 4, "node 2 does not answer")
	until("topic describe u", 0, "sizes: node 2")
	b.Until("GET /v1/groups", "no coordinator")
	b.Want("GET /v1/groups/readers", "", "503", "cannot tell whether")
	b.Want("GET /v1/topics/u/consumers", "", "no coordinator")
	b.Want("GET /rest/v3/clusters/"+nodes[0].Node.ClusterID()+"/consumer-groups", "", "no coordinator")
	b.Want("GET /v1/audit", "", "node 2 is down")
}

func TestSpreadRestoresTheLeadersOfARestartedNode(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	cluster := gregortest.StartCluster(t, 3, gregortest.With("auto.leader.rebalance.enable", "false"))
	address := cluster.Brokers[0].Addr()
	sh.must("", "topic", "create", "orders", "-p", "9", "-r", "3", "-b", address)
	sh.within(time.Minute, func(r result) bool { return r.status == 0 }, "status", "-b", address)
	cluster.Brokers[2].Stop()
	sh.within(time.Minute, func(r result) bool { return strings.Contains(r.stdout, "fenced") }, "status", "-b", address)
	cluster.Brokers[2].Restart()
	if r := sh.run("", "cluster", "spread", "-b", address); r.status != 0 {
		t.Fatal(r.text())
	}
	sh.within(time.Minute, func(r result) bool { return strings.Count(r.stdout, `"leaders": 3,`) == 3 },
		"status", "-o", "json", "-b", address)
}

func TestDrainedNodeIsShownAfterTheControllerHasStopped(t *testing.T) {
	t.Parallel()
	sh, cluster := newShell(t), gregortest.StartCluster(t, 3)
	sh.set("GREGOR_BOOTSTRAP", cluster.Brokers[2].Addr())
	sh.says("cluster drain 2")
	for _, b := range cluster.Brokers[:2] { // the second stop ends the quorum
		b.Stop()
		contains(t, sh.run("", "cluster", "describe", "-o", "json").stdout, `"drained": true`)
	}
}
