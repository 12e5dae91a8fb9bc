package daemon

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/registry"
)

// schemas sends a request to a node's schema registry, and returns the status and the body.
func schemas(t *testing.T, web *http.Client, d *Daemon, user, request, body string) string {
	t.Helper()
	return send(t, web, d.HTTPURL()+registryPath, user, request, body)
}

// send sends a request such as "GET /subjects" to a service, and returns the status and the body.
func send(t *testing.T, web *http.Client, url, user, request, body string) string {
	t.Helper()
	method, path, _ := strings.Cut(request, " ")
	r, err := http.NewRequestWithContext(t.Context(), method, url+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	if user != "" {
		r.SetBasicAuth(user, "secret")
	}
	resp, err := web.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprint(resp.StatusCode, " ", string(text))
}

func TestRegistryOnSecureNode(t *testing.T) {
	d := startHTTP(t, secure(t, ""))
	client, err := kgo.NewClient(append(asAdmin(t, d), kgo.SeedBrokers(d.Addresses()[0].String()))...)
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
	web := webClient(t, d)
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
		if got := schemas(t, web, d, c.user, c.request, c.body); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s as %q: %s, want %s", c.request, c.user, got, c.want)
		}
	}
}

// TestRegistryWithoutLoginUsesACLs uses an HTTP port without logins. Its clients must not be able to do more than
// anonymous clients on the Kafka port.
func TestRegistryWithoutLoginUsesACLs(t *testing.T) {
	d := startHTTP(t, Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{"listeners": "PLAINTEXT://127.0.0.1:0",
		"authorizer.class.name": standardAuthorizer, "super.users": "User:admin"}})
	for _, request := range []string{"POST /subjects/orders-value/versions", "DELETE /subjects/orders-value", "PUT /config"} {
		if got := schemas(t, http.DefaultClient, d, "", request, "{}"); !strings.HasPrefix(got, "403 ") {
			t.Errorf("%s: %s", request, got)
		}
	}
}

// TestRegistryInCluster registers schemas through each node. All nodes must see each new schema immediately. This must
// still hold after the node that leads the registry's topic has stopped.
func TestRegistryInCluster(t *testing.T) {
	nodes := make([]*Daemon, 3)
	for i := range nodes {
		c := Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{"listeners": "127.0.0.1:0"}}
		if i > 0 {
			c.Static["join"] = nodes[0].Addresses()[0].String()
		}
		nodes[i] = startHTTP(t, c)
	}
	web := &http.Client{Transport: &http.Transport{}}
	defer web.CloseIdleConnections()
	id := 0
	register := func() {
		t.Helper()
		for i, d := range nodes {
			id++
			body := fmt.Sprintf(`{"schema":"{\"type\":\"fixed\",\"name\":\"F\",\"size\":%d}"}`, id)
			if got := schemas(t, web, d, "", fmt.Sprintf("POST /subjects/s%d/versions", id), body); !strings.HasPrefix(got, fmt.Sprintf(`200 {"version":1,"id":%d,`, id)) {
				t.Errorf("node %d: %s", i, got)
			}
			for j, other := range nodes {
				if got := schemas(t, web, other, "", fmt.Sprintf("GET /schemas/ids/%d/schema", id), ""); !strings.HasPrefix(got, "200 ") {
					t.Errorf("node %d cannot see a schema registered on node %d: %s", j, i, got)
				}
			}
		}
	}
	register()
	client, err := kgo.NewClient(kgo.SeedBrokers(nodes[0].Addresses()[0].String(), nodes[1].Addresses()[0].String()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	// It takes a while for new nodes to become voters. Until they do, the cluster cannot survive the loss of the first
	// node.
	voters := func() (n int) {
		if quorum := admin.New(client, time.Minute).Quorum(t.Context()); quorum != nil {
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
	for range 2 {
		d, err := Start(t.Context(), Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{"listeners": "127.0.0.1:0"}})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = d.Close() }()
		if got := schemas(t, http.DefaultClient, d, "", "GET /subjects", ""); got != "200 []" {
			t.Error(got)
		}
		// A node of another test process may have the port, and may answer in any way.
		if !slices.ContainsFunc(d.alone, func(h *httpHost) bool { return h.listener.Addr().String() == RegistryAddress }) {
			continue
		}
		if status, page := get(t, http.DefaultClient, "http://"+RegistryAddress+"/schemas/types", "", ""); status != 200 || !strings.Contains(page, "AVRO") {
			t.Errorf("status %d: %s", status, page)
		}
	}
}
