package web_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/app/web"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/registry"
)

func TestRegistryOnSecureNode(t *testing.T) {
	t.Parallel()
	d := apptest.StartHTTP(t, apptest.Secure(t, ""))
	client, err := kgo.NewClient(append(apptest.AsAdmin(t, d), kgo.SeedBrokers(d.Addresses()[0].String()))...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	for user, operation := range map[string]kadm.ACLOperation{"writer": kadm.OpAlter, "reader": kadm.OpRead} {
		if altered, err := admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{{User: user, Mechanism: kadm.ScramSha512, Password: "secret"}}); err != nil || altered.Error() != nil {
			t.Fatal(altered, err)
		}
		if results, err := admin.CreateACLs(t.Context(), kadm.NewACLs().Topics("orders").ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:"+user).AllowHosts().Operations(operation)); err != nil || results[0].Err != nil {
			t.Fatal(results, err)
		}
	}
	web := apptest.WebClient(t, d)
	const text = `{"schema":"\"int\""}`
	for _, c := range []struct{ user, request, body, want string }{
		{"", "GET /subjects", "", "401 "},
		{"reader", "GET /subjects", "", "200 []"},
		{"reader", "POST /subjects/orders-value/versions", text, "403 "},
		{"writer", "POST /subjects/orders-value/versions", text, `200 {"version":1,"id":1,`},
		{"writer", "POST /subjects/plans-value/versions", text, "403 "},
		{"reader", "GET /schemas/ids/1/schema", "", `200 "int"`},
		{"reader", "GET /subjects/orders-value/versions", "", "200 [1]"},
		{"reader", "GET /subjects/plans-value/versions", "", "403 "},
		{"writer", "PUT /config", `{"compatibility":"NONE"}`, "403 "},
	} {
		if got := apptest.Schemas(t, web, d, c.user, c.request, c.body); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s as %q: %s, want %s", c.request, c.user, got, c.want)
		}
	}
}

// TestRegistryWithoutLoginUsesACLs uses an HTTP port without logins. Its clients must not be able to do more than
// anonymous clients on the Kafka port.
func TestRegistryWithoutLoginUsesACLs(t *testing.T) {
	t.Parallel()
	d := apptest.StartHTTP(t, host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{"listeners": "PLAINTEXT://127.0.0.1:0",
		"authorizer.class.name": apptest.StandardAuthorizer, "super.users": "User:admin"}})
	for _, request := range []string{"POST /subjects/orders-value/versions", "DELETE /subjects/orders-value", "PUT /config"} {
		if got := apptest.Schemas(t, http.DefaultClient, d, "", request, "{}"); !strings.HasPrefix(got, "403 ") {
			t.Errorf("%s: %s", request, got)
		}
	}
}

// TestRegistryInCluster registers schemas through each node. All nodes must see each new schema immediately. This must
// still hold after the node that leads the registry's topic has stopped.
func TestRegistryInCluster(t *testing.T) {
	t.Parallel()
	nodes := make([]*daemon.Daemon, 3)
	for i := range nodes {
		c := host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{"listeners": "127.0.0.1:0"}}
		if i > 0 {
			c.Static["join"] = nodes[0].Addresses()[0].String()
		}
		nodes[i] = apptest.StartHTTP(t, c)
	}
	web := &http.Client{Transport: &http.Transport{}}
	defer web.CloseIdleConnections()
	id := 0
	register := func() {
		t.Helper()
		for i, d := range nodes {
			id++
			body := fmt.Sprintf(`{"schema":"{\"type\":\"fixed\",\"name\":\"F\",\"size\":%d}"}`, id)
			if got := apptest.Schemas(t, web, d, "", fmt.Sprintf("POST /subjects/s%d/versions", id), body); !strings.HasPrefix(got, fmt.Sprintf(`200 {"version":1,"id":%d,`, id)) {
				t.Errorf("node %d: %s", i, got)
			}
			for j, other := range nodes {
				if got := apptest.Schemas(t, web, other, "", fmt.Sprintf("GET /schemas/ids/%d/schema", id), ""); !strings.HasPrefix(got, "200 ") {
					t.Errorf("node %d cannot see a schema registered on node %d: %s", j, i, got)
				}
			}
		}
	}
	register()
	client, err := kgo.NewClient(kgo.AlwaysRetryEOF(), kgo.SeedBrokers(nodes[0].Addresses()[0].String(), nodes[1].Addresses()[0].String()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	// It takes a while for new nodes to become voters. Until they do, the cluster cannot survive the loss of the first
	// node.
	voters := func() (n int) {
		if quorum := admin.New(client, time.Minute).Nodes.Quorum(t.Context()); quorum != nil {
			for _, m := range quorum.Members {
				if quorum.IsVoter(m.Node) {
					n++
				}
			}
		}
		return n
	}
	for voters() < len(nodes) {
		time.Sleep(10 * time.Millisecond)
	}
	topics, err := kadm.NewClient(client).ListTopics(t.Context(), registry.Topic)
	if err != nil {
		t.Fatal(err)
	}
	leader := int(topics[registry.Topic].Partitions[0].Leader)
	if err := nodes[leader].Close(); err != nil {
		t.Fatal(err)
	}
	nodes = slices.Delete(nodes, leader, leader+1)
	register()
}

// TestRegistryPortMayBeTaken starts two nodes that both want the default schema registry port.
func TestRegistryPortMayBeTaken(t *testing.T) {
	t.Parallel()
	for range 2 {
		d, err := daemon.Start(t.Context(), host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{"listeners": "127.0.0.1:0"}}, web.Config{})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = d.Close() }()
		if got := apptest.Schemas(t, http.DefaultClient, d, "", "GET /subjects", ""); got != "200 []" {
			t.Error(got)
		}
		// A node of another test process may have the port, and may answer in any way.
		if !d.Web.HasRegistryPort() {
			continue
		}
		if status, page := apptest.Get(t, http.DefaultClient, "http://"+setup.RegistryAddress+"/schemas/types", "", ""); status != 200 || !strings.Contains(page, "AVRO") {
			t.Errorf("status %d: %s", status, page)
		}
	}
}
